IF old_version IS NULL THEN
  -- One row, for the time since the server last started, crashed or was promoted. A pooler can hide these events from a
  -- node, so each request names the run that the node knows.
  CREATE UNLOGGED TABLE wingbeat.run (
    began_at timestamptz PRIMARY KEY,
    server_started_at timestamptz NOT NULL,
    last_old_packet bigint NOT NULL,
    has_old_leases boolean NOT NULL
  );
  CREATE UNIQUE INDEX ON wingbeat.run ((true));
END IF;

-- Lets one node at a time write to a table, until its statement commits. Applications never wait for this lock. A node
-- gives up a request after 5 s and connects again; without the timeout, its old connections would pile up here.
--
-- A statement with parameters commits only when a further message of the client arrives. If the network died before
-- that, the lock would stay. So nodes call each function that takes a turn through a procedure that commits.
CREATE OR REPLACE FUNCTION wingbeat.take_turn(_table regclass) RETURNS void LANGUAGE plpgsql SET lock_timeout = '4s' AS $$
BEGIN
  PERFORM pg_advisory_xact_lock(x'57494e47'::integer, _table::oid::integer);
  -- What a node has confirmed must outlast a crash. This does not slow down writes to unlogged tables.
  IF current_setting('synchronous_commit') = 'off' THEN
    SET LOCAL synchronous_commit = local;
  END IF;
END $$;

-- Refuses a request for an earlier run, and one that its node has given up: it could overtake or repeat later ones.
CREATE OR REPLACE FUNCTION wingbeat.check_request(_run timestamptz, _deadline timestamptz) RETURNS void STABLE LANGUAGE plpgsql AS $$
BEGIN
  IF NOT EXISTS (SELECT FROM wingbeat.run WHERE began_at = _run AND server_started_at = pg_postmaster_start_time())
    OR wingbeat.is_copy()
  THEN
    RAISE 'the server has restarted, another one has taken over, or the schema was restored or reset';
  ELSIF clock_timestamp() > _deadline THEN
    RAISE 'the request has arrived too late, or the clock of the server has jumped ahead';
  END IF;
END $$;

-- `_version` is the one that the node was built for, so that a later schema can refuse it.
CREATE OR REPLACE FUNCTION wingbeat.begin_session(
  _version integer, OUT run_began_at timestamptz, OUT clock timestamptz, OUT snapshot text,
  OUT old_packet bigint, OUT last_packet bigint, OUT had_leases boolean, OUT is_public boolean
) LANGUAGE plpgsql AS $$
BEGIN
  -- At a higher level, a statement that has waited for its turn would not see what the one before it has written.
  IF current_setting('transaction_isolation') NOT LIKE 'read %' THEN
    RAISE 'expected the isolation level read committed, got %', current_setting('transaction_isolation') USING HINT =
      'Give nodes a role of their own, and run ALTER ROLE name SET default_transaction_isolation = ''read committed''.';
  END IF;
  PERFORM wingbeat.take_turn('wingbeat.packets'::regclass);
  PERFORM wingbeat.check_source();
  last_packet := (SELECT coalesce(max(number), 0) FROM wingbeat.packets);
  DELETE FROM wingbeat.run WHERE server_started_at <> pg_postmaster_start_time();
  INSERT INTO wingbeat.run
    SELECT clock_timestamp(), pg_postmaster_start_time(), last_packet, EXISTS (SELECT FROM wingbeat.leases WHERE ends_at > now())
    WHERE NOT EXISTS (SELECT FROM wingbeat.run);
  SELECT began_at, clock_timestamp(), pg_current_snapshot(), last_old_packet, has_old_leases
    INTO run_began_at, clock, snapshot, old_packet, had_leases FROM wingbeat.run;
  -- A restore without privileges gives everybody this right.
  is_public := has_function_privilege('public', 'wingbeat.broadcast(text, text, anycompatible)', 'EXECUTE');
END $$;

CREATE PROCEDURE wingbeat.commit_begin_session(
  _version integer, INOUT run_began_at timestamptz = NULL, INOUT clock timestamptz = NULL, INOUT old_packet bigint = NULL,
  INOUT last_packet bigint = NULL, INOUT had_leases boolean = NULL, INOUT is_public boolean = NULL
) LANGUAGE plpgsql AS $$
BEGIN
  SELECT begun.run_began_at, begun.clock, begun.old_packet, begun.last_packet, begun.had_leases, begun.is_public
    INTO run_began_at, clock, old_packet, last_packet, had_leases, is_public FROM wingbeat.begin_session(_version) begun;
  COMMIT;
END $$;
