IF old_version IS NULL THEN
  -- The shared log: the messages of topics with history, and those from the outbox. Entries are numbered without holes,
  -- and commit in this order. The newest row holds the state of the log, because a row that every entry updates would
  -- become slow while vacuum has to keep its old versions.
  CREATE TABLE wingbeat.log (
    number bigint PRIMARY KEY,
    id bigint NOT NULL,
    added_at timestamptz NOT NULL,
    -- The size of all entries that were ever added, up to this one.
    total_bytes bigint NOT NULL,
    first_kept bigint NOT NULL,
    -- What `body` is. 0: an entry that a node has encoded. 1: a series of messages from the outbox.
    kind integer NOT NULL,
    body bytea NOT NULL
  );
  ALTER TABLE wingbeat.log ALTER body SET STORAGE EXTERNAL;

  -- The entries that nodes have appended in the last two minutes. A busy log drops entries sooner than that.
  CREATE TABLE wingbeat.appended (id bigint PRIMARY KEY, added_at timestamptz NOT NULL);
  CREATE INDEX ON wingbeat.appended (added_at);
END IF;

-- The time in seconds before which `appended` has no rows left. Unlike a row, a sequence has no old versions.
CREATE SEQUENCE wingbeat.appended_from;
PERFORM setval('wingbeat.appended_from', extract(epoch FROM added_at - interval '3 min')::bigint)
  FROM (SELECT added_at FROM wingbeat.log ORDER BY number DESC LIMIT 1) newest;

-- Adds an entry, drops some old ones, and returns its number. The caller has the turn.
CREATE OR REPLACE FUNCTION wingbeat.add_entry(_max_age_ms bigint, _max_bytes bigint, _id bigint, _kind integer, _body bytea)
RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  clock timestamptz := clock_timestamp();
  newest record;
  total bigint;
  drop_up_to bigint;
  keep_from bigint;
  swept_from bigint;
BEGIN
  SELECT number, total_bytes, first_kept INTO newest FROM wingbeat.log ORDER BY number DESC LIMIT 1;
  total := coalesce(newest.total_bytes, 0) + length(_body);
  drop_up_to := (SELECT total_bytes FROM wingbeat.log WHERE number = newest.first_kept + 1) + length(_body) + 16777216;
  -- One entry beyond the limits stays: after a long outage, nodes recognise the log by the last entry that they read.
  keep_from := greatest(1, newest.first_kept, coalesce((
    SELECT number - 1 FROM wingbeat.log WHERE number >= newest.first_kept AND (
      added_at >= clock - _max_age_ms * interval '1 ms' AND total_bytes > total - _max_bytes
      OR number > newest.first_kept + 10000 OR total_bytes > drop_up_to
    ) ORDER BY number LIMIT 1
  ), newest.number));
  DELETE FROM wingbeat.log WHERE number >= newest.first_kept AND number < keep_from;
  -- The clock may have gone back.
  swept_from := (SELECT CASE WHEN to_timestamp(last_value) < clock THEN last_value ELSE 1 END FROM wingbeat.appended_from);
  -- A sequence is not rolled back, so it gets the time of the first deleted row, and not that of the last one.
  WITH deleted AS (
    DELETE FROM wingbeat.appended WHERE ctid = ANY (ARRAY(
      SELECT ctid FROM wingbeat.appended
      WHERE added_at >= to_timestamp(swept_from) AND added_at < clock - interval '2 min'
      ORDER BY added_at LIMIT 10000
    )) RETURNING added_at
  ) SELECT floor(extract(epoch FROM min(added_at))) INTO swept_from FROM deleted;
  PERFORM setval('wingbeat.appended_from', swept_from) FROM wingbeat.appended_from WHERE last_value <> swept_from;
  INSERT INTO wingbeat.log VALUES (coalesce(newest.number, 0) + 1, _id, clock, total, keep_from, _kind, _body);
  RETURN coalesce(newest.number, 0) + 1;
END $$;

-- Returns the number of the entry, or NULL if it was appended in the last two minutes.
CREATE OR REPLACE FUNCTION wingbeat.append_entry(
  _run timestamptz, _deadline timestamptz, _max_age_ms bigint, _max_bytes bigint, _id bigint, _body bytea,
  OUT last_entry bigint
) LANGUAGE plpgsql AS $$
BEGIN
  PERFORM wingbeat.take_turn('wingbeat.log'::regclass);
  PERFORM wingbeat.check_request(_run, _deadline);
  INSERT INTO wingbeat.appended VALUES (_id, clock_timestamp())
    ON CONFLICT (id) DO UPDATE SET added_at = excluded.added_at WHERE appended.added_at < excluded.added_at - interval '2 min';
  IF FOUND THEN
    last_entry := wingbeat.add_entry(_max_age_ms, _max_bytes, _id, 0, _body);
  END IF;
END $$;

CREATE PROCEDURE wingbeat.commit_append_entry(
  _run timestamptz, _deadline timestamptz, _max_age_ms bigint, _max_bytes bigint, _id bigint, _body bytea,
  INOUT last_entry bigint = NULL
) LANGUAGE plpgsql AS $$
BEGIN
  last_entry := wingbeat.append_entry(_run, _deadline, _max_age_ms, _max_bytes, _id, _body);
  COMMIT;
END $$;

-- A node calls this after it has added an entry. NOTIFY holds a lock of the whole server during its commit, so it must
-- not be part of a transaction that waits for the disk.
CREATE OR REPLACE FUNCTION wingbeat.wake_nodes(_run timestamptz, _deadline timestamptz) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  NOTIFY wingbeat;
END $$;

CREATE OR REPLACE FUNCTION wingbeat.log_bounds(_run timestamptz, _deadline timestamptz, OUT first_entry bigint, OUT last_entry bigint)
STABLE LANGUAGE plpgsql AS $$
BEGIN
  PERFORM wingbeat.check_request(_run, _deadline);
  SELECT first_kept, number INTO first_entry, last_entry FROM wingbeat.log ORDER BY number DESC LIMIT 1;
  -- Somebody may have deleted more.
  first_entry := coalesce((SELECT min(number) FROM wingbeat.log WHERE number >= first_entry), 1);
  last_entry := coalesce(last_entry, 0);
END $$;

-- Returns the next entries, up to a little over `_max_bytes`. `_after_at` is the time of the entry `_after`, if the node
-- has read it. A replica that was behind uses the numbers of lost entries again.
CREATE FUNCTION wingbeat.read_log(_run timestamptz, _deadline timestamptz, _after bigint, _after_at timestamptz, _max_bytes bigint)
RETURNS TABLE (number bigint, id bigint, added_at timestamptz, kind integer, body bytea) STABLE LANGUAGE plpgsql AS $$
DECLARE
  bytes bigint := 0;
BEGIN
  PERFORM wingbeat.check_request(_run, _deadline);
  IF _after_at IS NOT NULL AND NOT EXISTS (SELECT FROM wingbeat.log WHERE log.number = _after AND log.added_at = _after_at) THEN
    RAISE 'expected entry % in the shared log, but the log has lost it', _after;
  END IF;
  FOR number, id, added_at, kind, body IN
    SELECT log.number, log.id, log.added_at, log.kind, log.body FROM wingbeat.log
    WHERE log.number >= greatest(_after + 1, (SELECT first_kept FROM wingbeat.log ORDER BY log.number DESC LIMIT 1))
    ORDER BY log.number
  LOOP
    RETURN NEXT;
    bytes := bytes + greatest(length(body), 256);
    EXIT WHEN bytes >= _max_bytes;
  END LOOP;
END $$;

-- No node calls this. Removing it would change the stored schema, and so needs a new version.
CREATE OR REPLACE FUNCTION wingbeat.read_entries(_run timestamptz, _deadline timestamptz, _after bigint, _after_at timestamptz)
RETURNS TABLE (number bigint, id bigint, added_at timestamptz, kind integer, body bytea) STABLE LANGUAGE plpgsql AS $$
BEGIN
  RETURN QUERY SELECT * FROM wingbeat.read_log(_run, _deadline, _after, _after_at, 262144::bigint);
END $$;
