IF old_version IS NULL THEN
  -- What nodes send each other without a history: broadcasts, presence, and messages about rooms. Packets are numbered
  -- as the entries of the log are. They need not outlast a crash, so they cause almost no WAL and no wait for the disk.
  CREATE UNLOGGED TABLE wingbeat.packets (
    number bigint PRIMARY KEY,
    added_at timestamptz NOT NULL,
    total_bytes bigint NOT NULL,
    first_kept bigint NOT NULL,
    sender bytea NOT NULL,
    -- NULL: all nodes.
    receiver bytea,
    body bytea NOT NULL
  );
  ALTER TABLE wingbeat.packets ALTER body SET STORAGE EXTERNAL;
END IF;

-- Adds any number of packets, and drops some of those beyond 15 s or 256 MiB. The newest one stays.
CREATE OR REPLACE FUNCTION wingbeat.send_packets(
  _run timestamptz, _deadline timestamptz, _sender bytea, _receivers bytea[], _bodies bytea[]
) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  clock timestamptz := clock_timestamp();
  newest record;
  drop_up_to bigint;
  keep_from bigint;
BEGIN
  PERFORM wingbeat.take_turn('wingbeat.packets'::regclass);
  PERFORM wingbeat.check_request(_run, _deadline);
  SELECT number, total_bytes, first_kept INTO newest FROM wingbeat.packets ORDER BY number DESC LIMIT 1;
  drop_up_to := (SELECT total_bytes FROM wingbeat.packets WHERE number = newest.first_kept) + 16777216;
  keep_from := coalesce((
    SELECT number FROM wingbeat.packets WHERE number >= newest.first_kept AND (
      added_at >= clock - interval '15 s' AND total_bytes > newest.total_bytes - 268435456
      OR number > newest.first_kept + 20000 + cardinality(_bodies) OR total_bytes > drop_up_to
    ) ORDER BY number LIMIT 1
  ), newest.number, 1);
  DELETE FROM wingbeat.packets WHERE number >= newest.first_kept AND number < keep_from;
  INSERT INTO wingbeat.packets
    SELECT coalesce(newest.number, 0) + place, clock, coalesce(newest.total_bytes, 0) + sum(length(body)) OVER (ORDER BY place),
      keep_from, _sender, receiver, body
    FROM unnest(_receivers, _bodies) WITH ORDINALITY AS packet (receiver, body, place);
  -- A notification names its receiver, so that the other nodes need not poll.
  PERFORM pg_notify(btrim('wingbeat', '"'), coalesce(left(encode(receiver, 'escape'), 64), ''))
    FROM unnest(_receivers) receiver GROUP BY receiver;
END $$;

CREATE PROCEDURE wingbeat.commit_send_packets(_run timestamptz, _deadline timestamptz, _sender bytea, _receivers bytea[], _bodies bytea[])
LANGUAGE plpgsql AS $$
BEGIN
  PERFORM wingbeat.send_packets(_run, _deadline, _sender, _receivers, _bodies);
  COMMIT;
END $$;

-- All that an idle node asks. Returns its next packets, up to a little over 512 KiB; the end of the log; and whether the
-- outbox has messages to move. `_seen` and `snapshot` are unused, but belong to the stored signature.
CREATE OR REPLACE FUNCTION wingbeat.poll(
  _run timestamptz, _deadline timestamptz, _node bytea, _after bigint, _seen text,
  OUT bodies bytea[], OUT read_up_to bigint, OUT last_packet bigint, OUT missed bigint,
  OUT last_entry bigint, OUT has_messages boolean, OUT snapshot text, OUT clock timestamptz
) STABLE LANGUAGE plpgsql AS $$
DECLARE
  newest record;
  packet record;
  bytes bigint := 0;
BEGIN
  PERFORM wingbeat.check_request(_run, _deadline);
  SELECT number, first_kept INTO newest FROM wingbeat.packets ORDER BY number DESC LIMIT 1;
  SELECT '{}', 0, coalesce(newest.number, 0), (SELECT coalesce(max(number), 0) FROM wingbeat.log), wingbeat.is_move_due(_run),
    _seen, clock_timestamp()
    INTO bodies, missed, last_packet, last_entry, has_messages, snapshot, clock;
  -- If somebody has emptied the table, its numbers start again.
  read_up_to := CASE WHEN _after <= last_packet THEN _after ELSE 0 END;
  FOR packet IN
    SELECT number, sender, receiver, body FROM wingbeat.packets
    WHERE number >= greatest(read_up_to + 1, newest.first_kept) ORDER BY number LIMIT 10000
  LOOP
    missed := missed + packet.number - read_up_to - 1;
    read_up_to := packet.number;
    CONTINUE WHEN packet.sender = _node OR packet.receiver <> _node;
    bodies := array_append(bodies, packet.body);
    bytes := bytes + length(packet.body);
    EXIT WHEN bytes >= 524288;
  END LOOP;
END $$;
