-- What version 3 adds: functions that append and drop many entries of the log in one commit.

-- A later version keeps the functions of this one, so that old and new nodes work together.
CREATE OR REPLACE FUNCTION wingbeat.version() RETURNS integer LANGUAGE sql AS 'SELECT 3';

-- Appends the entries whose ids were not appended in the last two minutes. `added` has their places in the arrays.
CREATE FUNCTION wingbeat.append_entries(
  _run timestamptz, _deadline timestamptz, _max_age_ms bigint, _max_bytes bigint, _ids bigint[], _bodies bytea[],
  OUT last_entry bigint, OUT added integer[]
) LANGUAGE plpgsql AS $$
DECLARE
  clock timestamptz;
  newest record;
  last_place integer;
BEGIN
  PERFORM wingbeat.take_turn('wingbeat.log'::regclass);
  PERFORM wingbeat.check_request(_run, _deadline);
  clock := clock_timestamp();
  WITH inserted AS (
    INSERT INTO wingbeat.appended SELECT DISTINCT unnest(_ids), clock
      ON CONFLICT (id) DO UPDATE SET added_at = clock WHERE appended.added_at < clock - interval '2 min'
      RETURNING array_position(_ids, id) AS place
  ) SELECT coalesce(array_agg(place), '{}'), max(place) INTO added, last_place FROM inserted;
  -- Only the last entry goes through `add_entry`, whose search for old rows costs more than an insert.
  IF cardinality(added) > 1 THEN
    SELECT number, total_bytes, first_kept INTO newest FROM wingbeat.log ORDER BY number DESC LIMIT 1;
    INSERT INTO wingbeat.log
      SELECT coalesce(newest.number, 0) + count(*) OVER earlier, id, clock,
        coalesce(newest.total_bytes, 0) + sum(length(body)) OVER earlier, coalesce(newest.first_kept, 1), 0, body
      FROM unnest(_ids, _bodies) WITH ORDINALITY entries (id, body, place)
      WHERE place = ANY (added) AND place < last_place WINDOW earlier AS (ORDER BY place);
  END IF;
  IF last_place IS NOT NULL THEN
    last_entry := wingbeat.add_entry(_max_age_ms, _max_bytes, _ids[last_place], 0, _bodies[last_place]);
  END IF;
END $$;

CREATE PROCEDURE wingbeat.commit_append_entries(
  _run timestamptz, _deadline timestamptz, _max_age_ms bigint, _max_bytes bigint, _ids bigint[], _bodies bytea[],
  INOUT last_entry bigint = NULL, INOUT added integer[] = NULL
) LANGUAGE plpgsql AS $$
BEGIN
  SELECT * INTO last_entry, added FROM wingbeat.append_entries(_run, _deadline, _max_age_ms, _max_bytes, _ids, _bodies);
  COMMIT;
END $$;

-- Drops up to 10,000 entries or about 16 MiB before the entry `_first`, if that exists.
CREATE FUNCTION wingbeat.trim_log(_run timestamptz, _deadline timestamptz, _first bigint, OUT has_more boolean)
LANGUAGE plpgsql AS $$
DECLARE
  newest record;
  oldest record;
  keep_from bigint;
BEGIN
  PERFORM wingbeat.take_turn('wingbeat.log'::regclass);
  PERFORM wingbeat.check_request(_run, _deadline);
  SELECT number, first_kept INTO newest FROM wingbeat.log ORDER BY number DESC LIMIT 1;
  SELECT number, total_bytes INTO oldest FROM wingbeat.log WHERE number >= newest.first_kept ORDER BY number LIMIT 1;
  IF _first > oldest.number AND _first <= newest.number THEN
    SELECT number INTO keep_from FROM wingbeat.log WHERE number > oldest.number
      AND (number >= least(_first, oldest.number + 10000) OR total_bytes > oldest.total_bytes + 16777216)
      ORDER BY number LIMIT 1;
    DELETE FROM wingbeat.log WHERE number >= oldest.number AND number < keep_from;
    UPDATE wingbeat.log SET first_kept = keep_from WHERE number = newest.number;
  END IF;
  has_more := coalesce(keep_from < _first, false);
END $$;

CREATE PROCEDURE wingbeat.commit_trim_log(_run timestamptz, _deadline timestamptz, _first bigint, INOUT has_more boolean = NULL)
LANGUAGE plpgsql AS $$
BEGIN
  has_more := wingbeat.trim_log(_run, _deadline, _first);
  COMMIT;
END $$;
