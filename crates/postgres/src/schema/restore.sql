-- One row, with the id of this table and of the transaction that has written the row.
CREATE TABLE wingbeat.source (table_id oid PRIMARY KEY, written_by xid);

-- Whether all rows come from a restore. That creates the table anew, usually with another id, and writes the row again.
-- Tools that compact a table also write its rows again, but into a new file. pg_upgrade changes neither id.
CREATE FUNCTION wingbeat.is_copy() RETURNS boolean STABLE LANGUAGE plpgsql AS $$
BEGIN
  RETURN EXISTS (
    SELECT FROM wingbeat.source
    WHERE table_id <> tableoid OR NOT written_by = xmin AND pg_relation_filenode(tableoid) = tableoid
  );
END $$;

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
  place tid;
  stop_at timestamptz;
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
  IF wingbeat.is_copy() THEN
    PERFORM wingbeat.empty_tables();
    -- The application may have sent messages since the restore. Those of the copy are not younger than this row and this key.
    SELECT least(age(source.xmin), age(pg_index.xmin)), clock_timestamp() + interval '300 ms' INTO restore_age, stop_at
      FROM wingbeat.source, pg_index WHERE indrelid = 'wingbeat.outbox'::regclass AND indisprimary;
    FOR place IN SELECT ctid FROM wingbeat.outbox WHERE age(xmin) >= restore_age LOOP
      DELETE FROM wingbeat.outbox WHERE ctid = place;
      -- `check_request` then refuses this session, and the next one deletes more.
      IF clock_timestamp() > stop_at THEN
        RETURN;
      END IF;
    END LOOP;
    DELETE FROM wingbeat.source;
  END IF;
  INSERT INTO wingbeat.source SELECT 'wingbeat.source'::regclass WHERE NOT EXISTS (SELECT FROM wingbeat.source);
  -- `xmin` is that of the row before the update, so the first update lets this transaction write the row.
  UPDATE wingbeat.source SET written_by = NULL WHERE NOT written_by = xmin;
  UPDATE wingbeat.source SET written_by = xmin WHERE written_by IS NULL;
END $$;

-- Deletes all waiting messages, histories and leases. The functions and their grants stay, so applications go on.
CREATE FUNCTION wingbeat.reset() RETURNS void LANGUAGE plpgsql
SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = '2s' AS $$
BEGIN
  PERFORM wingbeat.empty_tables();
  -- TRUNCATE would make the transactions of applications wait.
  DELETE FROM wingbeat.outbox;
  DELETE FROM wingbeat.logouts;
  DELETE FROM wingbeat.source;
END $$;
