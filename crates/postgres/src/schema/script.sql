-- Creates the schema of a Wingbeat cluster in version 4, or upgrades an earlier version while nodes run. If the database
-- already has version 4, it only revokes rights that are unsafe, and grants those that backups need. It needs
-- PostgreSQL 13 or later.
--
-- Applications call `broadcast` and `disconnect`, and operators call `reset`. The other functions are for nodes. Each
-- request of a node is a single statement, so it works through a pooler.
DO $schema$
DECLARE
  inspection constant text := $inspection$
{inspection}$inspection$;
  old_search_path constant text := pg_catalog.current_setting('search_path');
  old_lock_timeout constant text := pg_catalog.current_setting('lock_timeout');
  old_role constant text := pg_catalog.current_setting('role');
  old_version integer;
  old_functions oid[];
  creator text;
  distrust text;
  strangers text;
  item record;
BEGIN
SET LOCAL search_path = pg_catalog, pg_temp;
-- While this statement waits for a lock, the statements of nodes wait behind it.
SET LOCAL lock_timeout = '2s';
-- The schema has one creator at a time.
PERFORM pg_advisory_xact_lock(x'57494e47'::integer, 0);

-- CREATE SCHEMA IF NOT EXISTS needs the right to create one, even if it exists. And to_regnamespace could answer from a
-- cache that is older than the lock.
IF NOT EXISTS (SELECT FROM pg_namespace WHERE nspname = btrim('wingbeat', '"')) THEN
  CREATE SCHEMA wingbeat;
END IF;
EXECUTE inspection INTO old_version, creator, distrust, strangers;

IF distrust IS NULL AND (coalesce(old_version, 1) IN (1, 2, 3) OR old_version = 4 AND pg_has_role(creator, 'MEMBER')) THEN
-- All objects have one owner, also if a superuser runs the upgrade.
IF creator <> current_user THEN
  PERFORM set_config('role', creator, true);
END IF;
old_functions := ARRAY(SELECT oid FROM pg_proc WHERE pronamespace = 'wingbeat'::regnamespace);

IF coalesce(old_version, 1) = 1 THEN
{parts}END IF;

IF coalesce(old_version, 1) < 3 THEN
{batches}END IF;

IF old_version IS DISTINCT FROM 4 THEN
{online}END IF;

{rights}
EXECUTE inspection INTO old_version, creator, distrust, strangers;
END IF;

IF coalesce(distrust, strangers) IS NOT NULL THEN
  RAISE insufficient_privilege USING MESSAGE = coalesce(distrust, strangers);
END IF;

-- A migration may go on in the same transaction.
PERFORM set_config('role', old_role, true), set_config('lock_timeout', old_lock_timeout, true);
PERFORM set_config('search_path', old_search_path, true);
END $schema$;
