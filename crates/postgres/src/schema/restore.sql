-- One row, with the id of this table. A restore creates the table with another id, which shows that all rows are copies.
CREATE TABLE wingbeat.source (table_id oid PRIMARY KEY);

-- Forgets all that nodes have stored, and ends their sessions.
CREATE FUNCTION wingbeat.empty_tables() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  TRUNCATE wingbeat.run, wingbeat.packets, wingbeat.log, wingbeat.appended, wingbeat.readers, wingbeat.progress,
    wingbeat.leases, wingbeat.owners, wingbeat.epoch;
END $$;

-- Empties a restored copy, because its messages were meant for other clients, or have reached them long ago.
CREATE FUNCTION wingbeat.check_source() RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  restore_age integer;
BEGIN
  -- A restore creates the keys last, and would fail if a node had written the same rows before.
  IF (
    SELECT count(*) < 12 FROM pg_index WHERE indisprimary AND indrelid = ANY (ARRAY(
      SELECT to_regclass('wingbeat.' || name)
      FROM unnest('{run, source, outbox, logouts, progress, readers, log, appended, packets, leases, owners, epoch}'::text[]) name
    ))
  ) THEN
    RAISE object_not_in_prerequisite_state USING MESSAGE = 'some tables of the schema have no primary key; a restore may be running';
  END IF;
  -- The application may have sent messages since the restore. Those of the copy are not younger than this row and this key.
  SELECT least(age(source.xmin), age(pg_index.xmin)) INTO restore_age FROM wingbeat.source, pg_index
    WHERE table_id <> source.tableoid AND indrelid = 'wingbeat.outbox'::regclass AND indisprimary;
  IF FOUND THEN
    PERFORM wingbeat.empty_tables();
    DELETE FROM wingbeat.outbox WHERE ctid = ANY (ARRAY(SELECT ctid FROM wingbeat.outbox WHERE age(xmin) >= restore_age LIMIT 100000));
    -- `check_request` then refuses this session, and the next one deletes more.
    IF EXISTS (SELECT FROM wingbeat.outbox WHERE age(xmin) >= restore_age) THEN
      RETURN;
    END IF;
    DELETE FROM wingbeat.source;
  END IF;
  INSERT INTO wingbeat.source SELECT 'wingbeat.source'::regclass WHERE NOT EXISTS (SELECT FROM wingbeat.source);
END $$;

-- Deletes all waiting messages, histories and leases. The functions and their grants stay, so applications go on.
CREATE FUNCTION wingbeat.reset() RETURNS void LANGUAGE plpgsql
SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = '2s' AS $$
BEGIN
  PERFORM wingbeat.empty_tables();
  -- TRUNCATE would make the transactions of applications wait.
  DELETE FROM wingbeat.outbox;
  DELETE FROM wingbeat.logouts;
END $$;
