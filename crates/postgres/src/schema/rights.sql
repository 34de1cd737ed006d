-- Undoes ALTER DEFAULT PRIVILEGES, except for the right to read, which backups need. Whoever may call the functions can
-- send to every client. Whoever may create a function, a trigger or a foreign key could have code run as the owner.
FOR item IN
  SELECT privilege_type, object, CASE WHEN grantee = 0 THEN 'PUBLIC' ELSE grantee::regrole::text END AS receiver
  FROM (
    SELECT 'SCHEMA ' || oid::regnamespace, nspacl, nspowner FROM pg_namespace WHERE oid = 'wingbeat'::regnamespace
    UNION ALL
    SELECT 'ROUTINE ' || oid::regprocedure, coalesce(proacl, acldefault('f', proowner)), proowner
      FROM pg_proc WHERE pronamespace = 'wingbeat'::regnamespace AND oid <> ALL (old_functions)
    UNION ALL
    SELECT 'TABLE ' || oid::regclass, relacl, relowner FROM pg_class WHERE relnamespace = 'wingbeat'::regnamespace
  ) objects (object, acl, owner), aclexplode(acl)
  WHERE grantee <> owner AND pg_has_role(owner, 'USAGE')
    AND privilege_type <> CASE WHEN starts_with(object, 'SCHEMA') THEN 'USAGE' ELSE 'SELECT' END
LOOP
  EXECUTE format('REVOKE %s ON %s FROM %s CASCADE', item.privilege_type, item.object, item.receiver);
END LOOP;

-- pg_dump saves nothing unless it may read every table, so the roles that back up the database may read these. They are
-- the owner of the database, and each owner of a table that can already read all of the application's tables. The
-- tables of extensions and of other clusters are not the application's. PostgreSQL 13 lacks pg_database_owner.
FOR item IN
  WITH tables AS (
    SELECT oid, relowner FROM pg_class
    WHERE relkind IN ('r', 'p') AND relpersistence <> 't'
      AND relnamespace NOT IN ('pg_catalog'::regnamespace, 'information_schema'::regnamespace)
      AND (relnamespace, relowner) NOT IN (SELECT pronamespace, proowner FROM pg_proc WHERE proname = 'begin_session')
      AND oid NOT IN (SELECT objid FROM pg_depend WHERE classid = 'pg_class'::regclass AND deptype = 'e')
  ), readers (reader) AS (
    SELECT coalesce(to_regrole('pg_database_owner')::oid, datdba) FROM pg_database WHERE datname = current_database()
    UNION
    SELECT owner FROM (SELECT DISTINCT relowner FROM tables) owners (owner)
      WHERE NOT EXISTS (SELECT FROM tables WHERE NOT has_table_privilege(owner, tables.oid, 'SELECT'))
    UNION
    -- A backup role with grants of its own also needs the tables that an upgrade adds. Only backups read this table.
    SELECT grantee FROM pg_class, aclexplode(relacl)
      WHERE oid = 'wingbeat.source'::regclass AND privilege_type = 'SELECT'
        AND CASE WHEN grantee = 0 THEN false ELSE has_schema_privilege(grantee, relnamespace, 'USAGE') END
  )
  SELECT 'USAGE ON SCHEMA ' || oid::regnamespace AS privilege, reader::regrole AS receiver FROM pg_namespace, readers
    WHERE oid = 'wingbeat'::regnamespace AND pg_has_role(nspowner, 'USAGE') AND NOT has_schema_privilege(reader, oid, 'USAGE')
  UNION ALL
  SELECT 'SELECT ON ' || oid::regclass, reader::regrole FROM pg_class, readers
    WHERE relnamespace = 'wingbeat'::regnamespace AND relkind IN ('r', 'S') AND pg_has_role(relowner, 'USAGE')
      AND NOT has_table_privilege(reader, oid, 'SELECT')
LOOP
  EXECUTE format('GRANT %s TO %s', item.privilege, item.receiver);
END LOOP;

-- The functions that nodes call run with the rights of their owner, and pass these and their settings on to the others.
-- The tables grow and shrink too fast for statistics, so each query gets one plan, with its index. A lock times out
-- before PostgreSQL looks for deadlocks, which takes 1 s by default, so a restore is not chosen as the victim.
FOR item IN
  SELECT oid::regprocedure AS signature FROM pg_proc WHERE pronamespace = 'wingbeat'::regnamespace AND proname IN (
    'begin_session', 'move_outbox', 'move_messages', 'append_entry', 'wake_nodes', 'log_bounds', 'read_log', 'read_entries',
    'send_packets', 'poll', 'begin_lease', 'renew_lease', 'end_lease', 'claim_topics', 'release_topics',
    'append_entries', 'trim_log'
  )
LOOP
  EXECUTE format(
    'ALTER FUNCTION %s SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET enable_seqscan = off '
    'SET enable_bitmapscan = off SET jit = off SET max_parallel_workers_per_gather = 0 '
    'SET plan_cache_mode = force_generic_plan SET lock_timeout = ''900ms''',
    item.signature
  );
END LOOP;

-- The roles of nodes need no new grant after an upgrade.
FOR item IN
  SELECT CASE WHEN grantee = 0 THEN 'PUBLIC' ELSE grantee::regrole::text END AS receiver
  FROM pg_proc, aclexplode(coalesce(proacl, acldefault('f', proowner))) WHERE oid = 'wingbeat.begin_session(integer)'::regprocedure
LOOP
  EXECUTE format(
    'GRANT EXECUTE ON FUNCTION wingbeat.move_outbox, wingbeat.read_log, wingbeat.append_entries, wingbeat.trim_log, '
    'wingbeat.store_online, wingbeat.load_online TO %s',
    item.receiver
  );
END LOOP;

-- A procedure that commits runs with the rights of its caller, who needs the right to call its function.
FOR item IN
  SELECT oid::regprocedure AS signature FROM pg_proc
  WHERE pronamespace = 'wingbeat'::regnamespace AND prokind = 'p' AND oid <> ALL (old_functions)
LOOP
  EXECUTE format('GRANT EXECUTE ON PROCEDURE %s TO PUBLIC', item.signature);
END LOOP;
