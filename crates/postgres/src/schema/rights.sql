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
    'GRANT EXECUTE ON FUNCTION wingbeat.move_outbox, wingbeat.read_log, wingbeat.append_entries, wingbeat.trim_log TO %s',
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
