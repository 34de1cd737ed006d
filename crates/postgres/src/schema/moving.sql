-- How far the nodes have moved the outbox to the log. A search from the start would pass all deleted rows, and vacuum
-- cannot remove these while any older transaction is open. For the same reason, each move replaces this row by one with
-- a higher number.
CREATE UNLOGGED TABLE wingbeat.progress (
  number bigint PRIMARY KEY,
  run timestamptz NOT NULL,
  moved_at timestamptz NOT NULL,
  -- Messages commit in any order. Of those that had committed in this snapshot, none is left below `next_id`, and no
  -- logout below `next_logout`. NULL: none is left at all.
  snapshot pg_snapshot NOT NULL,
  next_id bigint,
  next_logout bigint,
  -- Since when messages are left after each move, and the transaction of the last one that was moved in order.
  backlog_since timestamptz,
  last_transaction xid8,
  -- The outbox had reached `last_id` before this move got its transaction id, so later transactions have no lower ids.
  -- The next move keeps it as `floor_id`, the lowest possible id of all transactions that begin after its snapshot.
  -- `open_floors` has the same limit for each transaction that is open in the snapshot.
  last_id bigint NOT NULL,
  floor_id bigint NOT NULL,
  open_floors jsonb
);

-- How far each node had read the log when it was last near the end. Only reports of the last 15 s count.
CREATE UNLOGGED TABLE wingbeat.readers (
  reported_at timestamptz,
  reader bigint,
  total_bytes bigint NOT NULL,
  PRIMARY KEY (reported_at, reader)
);

-- Each run searches the whole outbox once, and so does a sequence that was restarted.
CREATE FUNCTION wingbeat.last_progress(_run timestamptz, OUT was wingbeat.progress) STABLE LANGUAGE plpgsql AS $$
BEGIN
  SELECT * INTO was FROM wingbeat.progress ORDER BY number DESC LIMIT 1;
  IF was.run IS DISTINCT FROM _run OR was.last_id > (SELECT last_value FROM wingbeat.outbox_id_seq) THEN
    was := ROW(coalesce(was.number, 0), _run, '-infinity', pg_current_snapshot(), 0, 0, NULL, NULL, 0, 0, NULL);
  END IF;
END $$;

-- The first message of the transactions that have committed since a snapshot, or 0 if they have more than 1,000.
CREATE OR REPLACE FUNCTION wingbeat.first_message_since(_seen pg_snapshot) RETURNS bigint STABLE LANGUAGE plpgsql AS $$
DECLARE
  present pg_snapshot := pg_current_snapshot();
BEGIN
  RETURN CASE WHEN count(*) > 1000 THEN 0 ELSE min(id) END FROM (
    -- The ranges leave out open transactions, and those that were open and rolled back, because they may have many rows.
    SELECT id FROM (
      SELECT was_open, (was_open::text::bigint + 1)::text::xid8 FROM pg_snapshot_xip(_seen) was_open
        WHERE pg_visible_in_snapshot(was_open, present) AND pg_xact_status(was_open) IS DISTINCT FROM 'aborted'
      UNION ALL
      SELECT coalesce((lag(edge) OVER (ORDER BY edge)::text::bigint + 1)::text::xid8, pg_snapshot_xmax(_seen)), edge
        FROM (SELECT pg_snapshot_xip(present) UNION ALL SELECT pg_snapshot_xmax(present)) edges (edge)
        WHERE edge >= pg_snapshot_xmax(_seen)
    ) ranges (low, high), LATERAL (
      SELECT id FROM wingbeat.outbox WHERE transaction_id >= low AND transaction_id < high LIMIT 1001
    ) messages LIMIT 1001
  ) committed;
END $$;

-- Chooses the messages of the next move: up to 1,000, or a little over 256 KiB. Because it is STABLE, all its queries
-- see the same transactions. If `_is_held`, it chooses only logouts.
CREATE FUNCTION wingbeat.plan_move(_is_held boolean, INOUT state wingbeat.progress, OUT places tid[]) STABLE LANGUAGE plpgsql AS $$
DECLARE
  present pg_snapshot := pg_current_snapshot();
  first_new bigint := wingbeat.first_message_since(state.snapshot);
  newest bigint := (SELECT last_value FROM wingbeat.outbox_id_seq);
  stop_at timestamptz := clock_timestamp() + interval '50 ms';
  range_end bigint;
BEGIN
  IF first_new = 0 THEN
    SELECT least(state.floor_id, min(value::bigint)) INTO first_new
      FROM jsonb_each_text(state.open_floors) WHERE pg_visible_in_snapshot(key::xid8, present);
  END IF;
  state.next_id := least(state.next_id, first_new);
  state.next_logout := least(state.next_logout, first_new);
  state.open_floors := (
    SELECT jsonb_object_agg(is_open, coalesce((state.open_floors ->> is_open::text)::bigint, state.floor_id))
    FROM pg_snapshot_xip(present) is_open
  );
  state.floor_id := state.last_id;
  state.snapshot := present;

  -- In a short backlog, a logout still follows the message that explains it.
  IF state.backlog_since < clock_timestamp() - interval '500 ms' AND state.next_logout IS NOT NULL THEN
    WITH searched AS (
      SELECT id, transaction_id FROM wingbeat.logouts WHERE id >= greatest(state.next_logout, state.next_id) ORDER BY id LIMIT 20000
    ), chosen AS (
      SELECT id FROM searched WHERE transaction_id IS DISTINCT FROM state.last_transaction ORDER BY id LIMIT 256
    )
    SELECT (SELECT array_agg(ctid) FROM wingbeat.outbox WHERE id = ANY (ARRAY(SELECT id FROM chosen))),
      coalesce((SELECT max(id) FROM chosen HAVING count(*) = 256), (SELECT max(id) FROM searched HAVING count(*) = 20000)) + 1
      INTO places, state.next_logout;
  END IF;

  -- Any number of rows may be deleted or not yet committed, so each query searches only a range of ids.
  WHILE places IS NULL AND state.next_id IS NOT NULL AND NOT _is_held LOOP
    range_end := CASE WHEN state.next_id + 20000 <= newest THEN state.next_id + 20000 END;
    SELECT array_agg(place) FILTER (WHERE fits), coalesce(min(id) FILTER (WHERE NOT fits), range_end),
      (array_agg(transaction_id ORDER BY id DESC) FILTER (WHERE fits))[1]
      INTO places, state.next_id, state.last_transaction
      FROM (
        SELECT id, transaction_id, ctid AS place,
          count(*) OVER earlier <= 1000 AND sum(length(message)) OVER earlier - length(message) < 262144 AS fits
        FROM wingbeat.outbox WHERE id >= state.next_id AND id < coalesce(range_end, x'7fffffffffffffff'::bigint)
        WINDOW earlier AS (ORDER BY id ROWS UNBOUNDED PRECEDING) ORDER BY id LIMIT 1001
      ) oldest;
    EXIT WHEN clock_timestamp() > stop_at;
  END LOOP;

  IF state.next_id IS NULL THEN
    state.next_logout := NULL;
  END IF;
  state.backlog_since := CASE WHEN state.next_id IS NOT NULL THEN coalesce(state.backlog_since, clock_timestamp()) END;
END $$;

-- Moves the oldest committed messages to one entry of the log. A node with a `_reader` also reports that it has read the
-- entry `_read`, or that it starts, if that is NULL. `nodes` counts the reports of the last 6 s.
CREATE FUNCTION wingbeat.move_outbox(
  _run timestamptz, _deadline timestamptz, _max_age_ms bigint, _max_bytes bigint, _id bigint, _reader bigint, _read bigint,
  OUT last_entry bigint, OUT has_more boolean, OUT nodes bigint
) LANGUAGE plpgsql AS $$
DECLARE
  state wingbeat.progress;
  last_id bigint;
  clock timestamptz;
  total bigint;
  read_bytes bigint;
  is_held boolean;
  plan record;
  messages bytea;
BEGIN
  PERFORM wingbeat.take_turn('wingbeat.log'::regclass);
  PERFORM wingbeat.check_request(_run, _deadline);
  -- This comes before the first write, which gives the transaction its id.
  last_id := (SELECT last_value FROM wingbeat.outbox_id_seq);
  state := wingbeat.last_progress(_run);
  clock := clock_timestamp();
  total := coalesce((SELECT total_bytes FROM wingbeat.log ORDER BY number DESC LIMIT 1), 0);
  read_bytes := CASE WHEN _read IS NULL THEN total ELSE (SELECT total_bytes FROM wingbeat.log WHERE number = _read) END;
  -- A backlog waits while it is 16 MiB ahead of a report. A report counts only within 4 MiB of the end, so a node that
  -- does not come that near again holds up the others for at most 15 s.
  IF _reader IS NOT NULL AND total - read_bytes <= 4194304 THEN
    DELETE FROM wingbeat.readers WHERE reported_at >= (SELECT max(reported_at) FROM wingbeat.readers) - interval '15 s'
      AND (reader = _reader OR reported_at NOT BETWEEN clock - interval '15 s' AND clock);
    INSERT INTO wingbeat.readers VALUES (clock, _reader, read_bytes);
  END IF;
  SELECT count(*) FILTER (WHERE reported_at > clock - interval '6 s'),
    state.next_id IS NOT NULL AND coalesce(total - min(total_bytes), 0) > 16777216
    INTO nodes, is_held FROM wingbeat.readers WHERE reported_at BETWEEN clock - interval '15 s' AND clock;

  SELECT * INTO plan FROM wingbeat.plan_move(is_held, state);
  state := plan.state;
  DELETE FROM wingbeat.progress WHERE number = state.number;
  SELECT state.number + 1, clock, last_id INTO state.number, state.moved_at, state.last_id;
  INSERT INTO wingbeat.progress VALUES (state.*);
  has_more := state.next_id IS NOT NULL AND (plan.places IS NOT NULL OR NOT is_held);

  IF plan.places IS NOT NULL THEN
    WITH moved AS (
      DELETE FROM wingbeat.outbox WHERE ctid = ANY (plan.places) RETURNING id, message
    ), moved_logouts AS (
      DELETE FROM wingbeat.logouts WHERE id = ANY (ARRAY(SELECT id FROM moved))
    )
    SELECT string_agg(message, '' ORDER BY id) INTO messages FROM moved;
  END IF;
  IF messages IS NOT NULL THEN
    last_entry := wingbeat.add_entry(_max_age_ms, _max_bytes, _id, 1, messages);
  END IF;
END $$;

CREATE PROCEDURE wingbeat.commit_move_outbox(
  _run timestamptz, _deadline timestamptz, _max_age_ms bigint, _max_bytes bigint, _id bigint, _reader bigint, _read bigint,
  INOUT last_entry bigint = NULL, INOUT has_more boolean = NULL, INOUT nodes bigint = NULL
) LANGUAGE plpgsql AS $$
BEGIN
  SELECT * INTO last_entry, has_more, nodes FROM wingbeat.move_outbox(_run, _deadline, _max_age_ms, _max_bytes, _id, _reader, _read);
  COMMIT;
END $$;

-- No node calls this. Removing it would change the stored schema, and so needs a new version.
CREATE OR REPLACE FUNCTION wingbeat.move_messages(
  _run timestamptz, _deadline timestamptz, _max_age_ms bigint, _max_bytes bigint, _id bigint, _seen text, _from_id bigint,
  OUT snapshot text, OUT next_id bigint, OUT last_entry bigint
) LANGUAGE plpgsql AS $$
BEGIN
  SELECT _seen, CASE WHEN has_more THEN 0 END, moved.last_entry INTO snapshot, next_id, last_entry
    FROM wingbeat.move_outbox(_run, _deadline, _max_age_ms, _max_bytes, _id, NULL::bigint, NULL::bigint) moved;
END $$;

-- Whether a node should move messages. Each move wakes all nodes, so they let new messages gather for a moment.
CREATE FUNCTION wingbeat.is_move_due(_run timestamptz) RETURNS boolean STABLE LANGUAGE plpgsql AS $$
DECLARE
  was wingbeat.progress := wingbeat.last_progress(_run);
BEGIN
  RETURN was.next_id IS NOT NULL OR clock_timestamp() NOT BETWEEN was.moved_at AND was.moved_at + interval '25 ms'
    AND wingbeat.first_message_since(was.snapshot) IS NOT NULL;
END $$;
