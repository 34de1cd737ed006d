-- What version 4 adds: the records in which nodes keep the list of online users.

CREATE OR REPLACE FUNCTION wingbeat.version() RETURNS integer LANGUAGE sql AS 'SELECT 4';

-- The rows outlast a restore and a reset, because the application's own list of online users does, too.
CREATE TABLE wingbeat.online (key bigint PRIMARY KEY, body bytea NOT NULL);

-- An empty body removes its record.
CREATE FUNCTION wingbeat.store_online(_run timestamptz, _deadline timestamptz, _keys bigint[], _bodies bytea[])
RETURNS void LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = '900ms' AS $$
BEGIN
  PERFORM wingbeat.take_turn('wingbeat.online'::regclass);
  PERFORM wingbeat.check_request(_run, _deadline);
  DELETE FROM wingbeat.online WHERE key = ANY (_keys);
  INSERT INTO wingbeat.online SELECT * FROM unnest(_keys, _bodies) records (key, body) WHERE body <> '';
END $$;

CREATE PROCEDURE wingbeat.commit_store_online(_run timestamptz, _deadline timestamptz, _keys bigint[], _bodies bytea[])
LANGUAGE plpgsql AS $$
BEGIN
  PERFORM wingbeat.store_online(_run, _deadline, _keys, _bodies);
  COMMIT;
END $$;

-- Returns a body for each key from `_first` to `_last`.
CREATE FUNCTION wingbeat.load_online(_run timestamptz, _deadline timestamptz, _first bigint, _last bigint, OUT bodies bytea[])
STABLE LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = '900ms' AS $$
BEGIN
  PERFORM wingbeat.check_request(_run, _deadline);
  bodies := ARRAY(SELECT coalesce(body, '') FROM generate_series(_first, _last) key LEFT JOIN wingbeat.online USING (key) ORDER BY key);
END $$;
