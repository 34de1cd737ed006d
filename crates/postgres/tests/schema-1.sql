-- The schema of a Wingbeat cluster, for PostgreSQL 13 or later. Run it in one transaction.
--
-- Applications call `broadcast` and `disconnect`. The other functions are for nodes. Each request of a node is a single
-- statement, so it works through a pooler, and a node that hangs holds no lock.

DO $$ BEGIN
  -- CREATE SCHEMA IF NOT EXISTS needs the right to create one, even if it exists.
  IF to_regnamespace('wingbeat') IS NULL THEN
    CREATE SCHEMA wingbeat;
  END IF;
END $$;

-- A later version keeps the functions of this one, so that old and new nodes work together.
CREATE FUNCTION wingbeat.version() RETURNS integer LANGUAGE sql AS 'SELECT 1';

-- One row, for the time since the server last started, crashed or was promoted. A pooler can hide these events from a
-- node, so each request names the run that the node knows.
CREATE UNLOGGED TABLE wingbeat.run (
  began_at timestamptz PRIMARY KEY,
  server_started_at timestamptz NOT NULL,
  last_old_packet bigint NOT NULL,
  has_old_leases boolean NOT NULL
);
CREATE UNIQUE INDEX ON wingbeat.run ((true));

-- Lets one node at a time write to a table, until its statement commits. Applications never wait for this lock.
CREATE FUNCTION wingbeat.take_turn(_table regclass) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM pg_advisory_xact_lock(x'57494e47'::integer, _table::oid::integer);
  -- What a node has confirmed must outlast a crash. This does not slow down writes to unlogged tables.
  IF current_setting('synchronous_commit') = 'off' THEN
    SET LOCAL synchronous_commit = local;
  END IF;
END $$;

-- Refuses a request for an earlier run, and one that its node has given up: it could overtake or repeat later ones.
CREATE FUNCTION wingbeat.check_request(_run timestamptz, _deadline timestamptz) RETURNS void STABLE LANGUAGE plpgsql AS $$
BEGIN
  IF NOT EXISTS (SELECT FROM wingbeat.run WHERE began_at = _run AND server_started_at = pg_postmaster_start_time()) THEN
    RAISE 'the server has restarted, or another one has taken over';
  ELSIF clock_timestamp() > _deadline THEN
    RAISE 'the request has arrived too late, or the clock of the server has jumped ahead';
  END IF;
END $$;

-- `_version` is the one that the node was built for, so that a later schema can refuse it.
CREATE FUNCTION wingbeat.begin_session(
  _version integer, OUT run_began_at timestamptz, OUT clock timestamptz, OUT snapshot text,
  OUT old_packet bigint, OUT last_packet bigint, OUT had_leases boolean, OUT is_public boolean
) LANGUAGE plpgsql AS $$
BEGIN
  -- At a higher level, a statement that has waited for its turn would not see what the one before it has written.
  IF current_setting('transaction_isolation') NOT LIKE 'read %' THEN
    RAISE 'expected the isolation level read committed, got %', current_setting('transaction_isolation') USING HINT =
      'Give nodes a role of their own, and run ALTER ROLE name SET default_transaction_isolation = ''read committed''.';
  END IF;
  PERFORM wingbeat.take_turn('wingbeat.packets');
  last_packet := (SELECT coalesce(max(number), 0) FROM wingbeat.packets);
  DELETE FROM wingbeat.run WHERE server_started_at <> pg_postmaster_start_time();
  INSERT INTO wingbeat.run
    SELECT clock_timestamp(), pg_postmaster_start_time(), last_packet, EXISTS (SELECT FROM wingbeat.leases)
    WHERE NOT EXISTS (SELECT FROM wingbeat.run);
  SELECT began_at, clock_timestamp(), pg_current_snapshot(), last_old_packet, has_old_leases
    INTO run_began_at, clock, snapshot, old_packet, had_leases FROM wingbeat.run;
  -- A restore without privileges gives everybody this right.
  is_public := has_function_privilege('public', 'wingbeat.broadcast(text, text, anycompatible)', 'EXECUTE');
END $$;

-- The messages of applications, until a node moves them to the log. A transaction only inserts here, so it waits for no
-- other one.
CREATE TABLE wingbeat.outbox (
  id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
  transaction_id xid8 NOT NULL DEFAULT pg_current_xact_id(),
  -- For monitoring.
  added_at timestamptz NOT NULL DEFAULT statement_timestamp(),
  -- The topic, the event and the payload in UTF-8, each followed by a zero byte.
  message bytea NOT NULL
) WITH (vacuum_truncate = false); -- to shorten its file, vacuum would lock the table
CREATE INDEX ON wingbeat.outbox (transaction_id);

-- Sends an event to all members of a topic, if this transaction commits. The rules are those of the HTTP API.
CREATE FUNCTION wingbeat.broadcast(topic text, event text, payload anycompatible) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  fault text;
  body text;
  encoded bytea;
BEGIN
  IF (length(topic) BETWEEN 1 AND 1024 AND length(event) BETWEEN 1 AND 1024) IS NOT TRUE THEN
    fault := format('expected a topic and an event of 1 to 1024 characters, got %s and %s',
      coalesce(length(topic)::text, 'NULL'), coalesce(length(event)::text, 'NULL'));
  ELSIF topic = 'phoenix' OR starts_with(topic COLLATE "C", 'phx_') THEN
    fault := format('the topic %L is reserved by the protocol', topic);
  ELSIF starts_with(event COLLATE "C", 'phx_') OR starts_with(event COLLATE "C", 'chan_reply_') OR event = ANY (
    '{disconnect, heartbeat, reauth, presence_state, presence_diff, presence_count, wingbeat_dropped}'
  ) THEN
    fault := format('the event %L is reserved by the protocol', event);
  -- The cast of any other type could run code of the caller with the rights of this function.
  ELSIF pg_typeof(payload) <> ALL ('{json, jsonb, text, varchar}'::regtype[]) THEN
    fault := format('expected a payload of the type json, jsonb or text, got %s; to_json converts it', pg_typeof(payload));
  ELSE
    body := payload::text;
    encoded := convert_to(topic, 'UTF8') || E'\\x00' || convert_to(event, 'UTF8') || E'\\x00'
      || convert_to(body, 'UTF8') || E'\\x00';
    IF length(encoded) > 1048576 + 3 THEN
      fault := format('expected a message of at most 1048576 bytes, got %s', length(encoded) - 3);
    ELSIF json_typeof(payload::json) IS DISTINCT FROM 'object' THEN
      fault := format('expected a JSON object as the payload, got %s', coalesce(json_typeof(payload::json), 'NULL'));
    -- Only a payload with many brackets can be too deep. The type jsonb refuses some escapes, so they are replaced.
    ELSIF octet_length(body) - octet_length(replace(replace(body COLLATE "C", '[', ''), '{', '')) > 100 THEN
      IF replace(body COLLATE "C", E'\\u', E'\\n')::jsonb @@ 'strict $.**{100}.type() like_regex "object|array"' THEN
        fault := 'expected a payload of at most 100 levels, got a deeper one';
      END IF;
    END IF;
  END IF;
  IF fault IS NOT NULL THEN
    RAISE invalid_parameter_value USING MESSAGE = fault;
  END IF;
  INSERT INTO wingbeat.outbox (message) VALUES (encoded);
END $$;

-- Closes all connections of the sockets with this id, if this transaction commits.
CREATE FUNCTION wingbeat.disconnect(id text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  IF (length(id) BETWEEN 1 AND 1024) IS NOT TRUE THEN
    RAISE invalid_parameter_value USING MESSAGE =
      format('expected an id of 1 to 1024 characters, got %s', coalesce(length(id)::text, 'NULL'));
  END IF;
  INSERT INTO wingbeat.outbox (message) VALUES (convert_to(id, 'UTF8') || E'\\000disconnect\\000{}\\000');
END $$;

-- The first message of the transactions that have committed since a snapshot. Ids commit in any order, so the highest
-- id that a node has seen cannot tell. A search from the start would pass all deleted rows, and vacuum cannot remove
-- these while any older transaction is open.
CREATE FUNCTION wingbeat.first_message_since(_seen pg_snapshot) RETURNS bigint STABLE LANGUAGE plpgsql AS $$
BEGIN
  RETURN min(id) FROM (
    SELECT id FROM wingbeat.outbox
      WHERE transaction_id >= pg_snapshot_xmax(_seen) AND transaction_id < pg_snapshot_xmax(pg_current_snapshot())
    UNION ALL
    SELECT id FROM wingbeat.outbox WHERE transaction_id = ANY (ARRAY(
      SELECT was_open FROM pg_snapshot_xip(_seen) was_open WHERE pg_visible_in_snapshot(was_open, pg_current_snapshot())
    ))
    OFFSET 0 -- keeps the planner from searching the minimum in the order of the ids
  ) committed;
END $$;

-- Moves the oldest committed messages to one entry of the log: up to 1,000, or a little over 256 KiB. `_seen` and
-- `_from_id` are the `snapshot` and the `next_id` of the node's last call. `next_id` is NULL if no message is left.
CREATE FUNCTION wingbeat.move_messages(
  _run timestamptz, _deadline timestamptz, _max_age_ms bigint, _max_bytes bigint, _id bigint, _seen text, _from_id bigint,
  OUT snapshot text, OUT next_id bigint, OUT last_entry bigint
) LANGUAGE plpgsql AS $$
DECLARE
  messages bytea;
BEGIN
  PERFORM wingbeat.take_turn('wingbeat.log');
  PERFORM wingbeat.check_request(_run, _deadline);
  -- This is one statement, so that all parts see the same transactions.
  WITH oldest AS (
    SELECT id, ctid AS place, count(*) OVER earlier <= 1000 AND sum(length(message)) OVER earlier - length(message) < 262144 AS fits
    FROM wingbeat.outbox WHERE id >= (SELECT least(_from_id, wingbeat.first_message_since(_seen::pg_snapshot)))
    WINDOW earlier AS (ORDER BY id ROWS UNBOUNDED PRECEDING) ORDER BY id LIMIT 1001
  ), moved AS (
    DELETE FROM wingbeat.outbox WHERE ctid = ANY (ARRAY(SELECT place FROM oldest WHERE fits)) RETURNING id, message
  )
  SELECT pg_current_snapshot(), (SELECT min(id) FROM oldest WHERE NOT fits), string_agg(message, '' ORDER BY id)
    INTO snapshot, next_id, messages FROM moved;
  IF messages IS NOT NULL THEN
    last_entry := wingbeat.add_entry(_max_age_ms, _max_bytes, _id, 1, messages);
  END IF;
END $$;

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

-- Adds an entry, drops old ones, and returns its number. The caller has the turn.
CREATE FUNCTION wingbeat.add_entry(_max_age_ms bigint, _max_bytes bigint, _id bigint, _kind integer, _body bytea)
RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  clock timestamptz := clock_timestamp();
  newest record;
  total bigint;
  keep_from bigint;
BEGIN
  SELECT number, added_at, total_bytes, first_kept INTO newest FROM wingbeat.log ORDER BY number DESC LIMIT 1;
  total := coalesce(newest.total_bytes, 0) + length(_body);
  -- One entry beyond the limits stays: after a long outage, nodes recognise the log by the last entry that they read.
  keep_from := greatest(1, newest.first_kept, coalesce((
    SELECT number - 1 FROM wingbeat.log WHERE number >= newest.first_kept AND (
      added_at >= clock - _max_age_ms * interval '1 ms' AND total_bytes > total - _max_bytes
      OR number > newest.first_kept + 50000
    ) ORDER BY number LIMIT 1
  ), newest.number));
  DELETE FROM wingbeat.log WHERE number >= newest.first_kept AND number < keep_from;
  DELETE FROM wingbeat.appended
    WHERE added_at >= coalesce(newest.added_at - interval '2 min', '-infinity') AND added_at < clock - interval '2 min';
  INSERT INTO wingbeat.log VALUES (coalesce(newest.number, 0) + 1, _id, clock, total, keep_from, _kind, _body);
  RETURN coalesce(newest.number, 0) + 1;
END $$;

-- Returns the number of the entry, or NULL if it was appended before.
CREATE FUNCTION wingbeat.append_entry(
  _run timestamptz, _deadline timestamptz, _max_age_ms bigint, _max_bytes bigint, _id bigint, _body bytea,
  OUT last_entry bigint
) LANGUAGE plpgsql AS $$
BEGIN
  PERFORM wingbeat.take_turn('wingbeat.log');
  PERFORM wingbeat.check_request(_run, _deadline);
  INSERT INTO wingbeat.appended VALUES (_id, clock_timestamp()) ON CONFLICT DO NOTHING;
  IF FOUND THEN
    last_entry := wingbeat.add_entry(_max_age_ms, _max_bytes, _id, 0, _body);
  END IF;
END $$;

-- A node calls this after it has added an entry. NOTIFY holds a lock of the whole server during its commit, so it must
-- not be part of a transaction that waits for the disk.
CREATE FUNCTION wingbeat.wake_nodes(_run timestamptz, _deadline timestamptz) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  NOTIFY wingbeat;
END $$;

CREATE FUNCTION wingbeat.log_bounds(_run timestamptz, _deadline timestamptz, OUT first_entry bigint, OUT last_entry bigint)
STABLE LANGUAGE plpgsql AS $$
BEGIN
  PERFORM wingbeat.check_request(_run, _deadline);
  SELECT first_kept, number INTO first_entry, last_entry FROM wingbeat.log ORDER BY number DESC LIMIT 1;
  -- Somebody may have deleted more.
  first_entry := coalesce((SELECT min(number) FROM wingbeat.log WHERE number >= first_entry), 1);
  last_entry := coalesce(last_entry, 0);
END $$;

-- Returns the next entries: up to 1,000, or a little over 256 KiB. `_after_at` is the time of the entry `_after`, if the
-- node has read it. A replica that was behind uses the numbers of lost entries again.
CREATE FUNCTION wingbeat.read_entries(_run timestamptz, _deadline timestamptz, _after bigint, _after_at timestamptz)
RETURNS TABLE (number bigint, id bigint, added_at timestamptz, kind integer, body bytea) STABLE LANGUAGE plpgsql AS $$
DECLARE
  bytes bigint := 0;
BEGIN
  PERFORM wingbeat.check_request(_run, _deadline);
  IF _after_at IS NOT NULL AND NOT EXISTS (SELECT FROM wingbeat.log WHERE log.number = _after AND log.added_at = _after_at) THEN
    RAISE 'expected entry % in the shared log, but the log has lost it', _after;
  END IF;
  FOR number, id, added_at, kind, body IN
    SELECT log.number, log.id, log.added_at, log.kind, log.body
    FROM wingbeat.log WHERE log.number > _after ORDER BY log.number LIMIT 1000
  LOOP
    RETURN NEXT;
    bytes := bytes + length(body);
    EXIT WHEN bytes >= 262144;
  END LOOP;
END $$;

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

-- Adds any number of packets, and drops those beyond 15 s or 256 MiB. The newest one stays.
CREATE FUNCTION wingbeat.send_packets(_run timestamptz, _deadline timestamptz, _sender bytea, _receivers bytea[], _bodies bytea[])
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  clock timestamptz := clock_timestamp();
  newest record;
  keep_from bigint;
BEGIN
  PERFORM wingbeat.take_turn('wingbeat.packets');
  PERFORM wingbeat.check_request(_run, _deadline);
  SELECT number, total_bytes, first_kept INTO newest FROM wingbeat.packets ORDER BY number DESC LIMIT 1;
  keep_from := coalesce((
    SELECT number FROM wingbeat.packets
    WHERE number >= newest.first_kept AND added_at >= clock - interval '15 s' AND total_bytes > newest.total_bytes - 268435456
    ORDER BY number LIMIT 1
  ), newest.number, 1);
  DELETE FROM wingbeat.packets WHERE number >= newest.first_kept AND number < keep_from;
  INSERT INTO wingbeat.packets
    SELECT coalesce(newest.number, 0) + place, clock, coalesce(newest.total_bytes, 0) + sum(length(body)) OVER (ORDER BY place),
      keep_from, _sender, receiver, body
    FROM unnest(_receivers, _bodies) WITH ORDINALITY AS packet (receiver, body, place);
  IF FOUND THEN
    NOTIFY wingbeat;
  END IF;
END $$;

-- All that an idle node asks. Returns its next packets, up to a little over 512 KiB; the end of the log; and whether the
-- outbox has got messages since `_seen`, the `snapshot` of its last call.
CREATE FUNCTION wingbeat.poll(
  _run timestamptz, _deadline timestamptz, _node bytea, _after bigint, _seen text,
  OUT bodies bytea[], OUT read_up_to bigint, OUT last_packet bigint, OUT missed bigint,
  OUT last_entry bigint, OUT has_messages boolean, OUT snapshot text, OUT clock timestamptz
) STABLE LANGUAGE plpgsql AS $$
DECLARE
  packet record;
  bytes bigint := 0;
BEGIN
  PERFORM wingbeat.check_request(_run, _deadline);
  SELECT '{}', 0, (SELECT coalesce(max(number), 0) FROM wingbeat.packets), (SELECT coalesce(max(number), 0) FROM wingbeat.log),
    wingbeat.first_message_since(_seen::pg_snapshot) IS NOT NULL, pg_current_snapshot(), clock_timestamp()
    INTO bodies, missed, last_packet, last_entry, has_messages, snapshot, clock;
  -- If somebody has emptied the table, its numbers start again.
  read_up_to := CASE WHEN _after <= last_packet THEN _after ELSE 0 END;
  FOR packet IN SELECT number, sender, receiver, body FROM wingbeat.packets WHERE number > read_up_to ORDER BY number LIMIT 10000 LOOP
    missed := missed + packet.number - read_up_to - 1;
    read_up_to := packet.number;
    CONTINUE WHEN packet.sender = _node OR packet.receiver <> _node;
    bodies := array_append(bodies, packet.body);
    bytes := bytes + length(packet.body);
    EXIT WHEN bytes >= 524288;
  END LOOP;
END $$;

-- The right of each node to own rooms, by the clock of the server.
CREATE TABLE wingbeat.leases (
  id bigint PRIMARY KEY,
  node bytea NOT NULL,
  ends_at timestamptz NOT NULL,
  last_generation bigint NOT NULL DEFAULT 0
);

-- The owner of each room. A topic can be too long for an index, so the key is its SHA-256.
CREATE TABLE wingbeat.owners (
  topic bytea PRIMARY KEY,
  lease bigint NOT NULL REFERENCES wingbeat.leases ON DELETE CASCADE,
  generation bigint NOT NULL
);
CREATE INDEX ON wingbeat.owners (lease);

-- Follows the clock in microseconds, but never goes back.
CREATE SEQUENCE wingbeat.generation;

-- One row: when the first lease began. Without it, the database has lost its leases.
CREATE TABLE wingbeat.epoch (microseconds bigint PRIMARY KEY);
CREATE UNIQUE INDEX ON wingbeat.epoch ((true));

-- Takes the turn, and removes the leases that have ended. `_granted` is the last generation that the node has got for
-- `_lease`. If the database has an earlier one, a failover has lost a claim, and this lease ends, too.
CREATE FUNCTION wingbeat.check_leases(_run timestamptz, _deadline timestamptz, _lease bigint, _granted bigint)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM wingbeat.take_turn('wingbeat.leases');
  PERFORM wingbeat.check_request(_run, _deadline);
  DELETE FROM wingbeat.leases
    WHERE ends_at < clock_timestamp() OR id = _lease AND last_generation < _granted OR NOT EXISTS (SELECT FROM wingbeat.epoch);
END $$;

-- Returns the epoch.
CREATE FUNCTION wingbeat.begin_lease(_run timestamptz, _deadline timestamptz, _lease bigint, _duration_ms bigint, _node bytea)
RETURNS bigint LANGUAGE plpgsql AS $$
BEGIN
  PERFORM wingbeat.check_leases(_run, _deadline, NULL, NULL);
  INSERT INTO wingbeat.epoch SELECT extract(epoch FROM clock_timestamp()) * 1000000 WHERE NOT EXISTS (SELECT FROM wingbeat.epoch);
  INSERT INTO wingbeat.leases VALUES (_lease, _node, clock_timestamp() + _duration_ms * interval '1 ms')
    ON CONFLICT (id) DO UPDATE SET ends_at = excluded.ends_at;
  RETURN (SELECT microseconds FROM wingbeat.epoch);
END $$;

CREATE FUNCTION wingbeat.renew_lease(_run timestamptz, _deadline timestamptz, _lease bigint, _granted bigint, _duration_ms bigint)
RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  PERFORM wingbeat.check_leases(_run, _deadline, _lease, _granted);
  UPDATE wingbeat.leases SET ends_at = clock_timestamp() + _duration_ms * interval '1 ms' WHERE id = _lease;
  RETURN FOUND;
END $$;

CREATE FUNCTION wingbeat.end_lease(_run timestamptz, _deadline timestamptz, _lease bigint) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM wingbeat.check_leases(_run, _deadline, NULL, NULL);
  DELETE FROM wingbeat.leases WHERE id = _lease;
END $$;

-- Returns a row for each topic, with its new generation or the node that holds it; no rows if the lease has ended.
CREATE FUNCTION wingbeat.claim_topics(_run timestamptz, _deadline timestamptz, _lease bigint, _granted bigint, _topics bytea[])
RETURNS TABLE (granted bigint, holder bytea) LANGUAGE plpgsql AS $$
DECLARE
  wanted bytea;
  latest bigint;
BEGIN
  PERFORM wingbeat.check_leases(_run, _deadline, _lease, _granted);
  IF NOT EXISTS (SELECT FROM wingbeat.leases WHERE id = _lease) THEN
    RETURN;
  END IF;
  FOREACH wanted IN ARRAY _topics LOOP
    granted := NULL;
    holder := (SELECT node FROM wingbeat.leases WHERE id = (SELECT nullif(lease, _lease) FROM wingbeat.owners WHERE topic = wanted));
    IF holder IS NULL THEN
      granted := greatest(coalesce(latest + 1, nextval('wingbeat.generation')), extract(epoch FROM clock_timestamp()) * 1000000);
      latest := granted;
      INSERT INTO wingbeat.owners VALUES (wanted, _lease, granted) ON CONFLICT (topic) DO UPDATE SET generation = granted;
    END IF;
    RETURN NEXT;
  END LOOP;
  IF latest IS NOT NULL THEN
    UPDATE wingbeat.leases SET last_generation = setval('wingbeat.generation', latest) WHERE id = _lease;
  END IF;
END $$;

CREATE FUNCTION wingbeat.release_topics(_run timestamptz, _deadline timestamptz, _topics bytea[], _generations bigint[])
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM wingbeat.check_leases(_run, _deadline, NULL, NULL);
  FOR place IN 1..cardinality(_topics) LOOP
    DELETE FROM wingbeat.owners WHERE topic = _topics[place] AND generation = _generations[place];
  END LOOP;
END $$;

-- Whoever may call these functions can send to every client, so only their owner may until they are granted. They run
-- with the rights of their owner, so nobody else needs rights for the tables.
DO $$
DECLARE
  routine record;
  receiver text;
BEGIN
  -- Undoes ALTER DEFAULT PRIVILEGES, except for the right to read, which backups need.
  FOR receiver IN
    SELECT 'PUBLIC' UNION SELECT quote_ident(rolname) FROM pg_default_acl, aclexplode(defaclacl), pg_roles
    WHERE pg_roles.oid = grantee AND rolname <> current_user
  LOOP
    EXECUTE format('REVOKE ALL ON ALL FUNCTIONS IN SCHEMA %s FROM %s', 'wingbeat', receiver);
    EXECUTE format('REVOKE INSERT, UPDATE, DELETE, TRUNCATE, TRIGGER ON ALL TABLES IN SCHEMA %s FROM %s', 'wingbeat', receiver);
    EXECUTE format('REVOKE USAGE, UPDATE ON ALL SEQUENCES IN SCHEMA %s FROM %s', 'wingbeat', receiver);
  END LOOP;
  FOR routine IN SELECT oid::regprocedure AS signature, proname FROM pg_proc WHERE pronamespace = 'wingbeat'::regnamespace LOOP
    -- Only the other functions call these, and pass on their rights and settings.
    CONTINUE WHEN routine.proname IN ('take_turn', 'check_request', 'check_leases', 'first_message_since', 'add_entry');
    EXECUTE format('ALTER FUNCTION %s SECURITY DEFINER SET search_path = pg_catalog, pg_temp', routine.signature);
    CONTINUE WHEN routine.proname IN ('broadcast', 'disconnect', 'version');
    -- The tables grow and shrink too fast for statistics, so each query gets one plan, with its index. A node gives up a
    -- request after 5 s and connects again; without the timeout, its old connections would pile up behind a lock.
    EXECUTE format(
      'ALTER FUNCTION %s SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off '
      'SET max_parallel_workers_per_gather = 0 SET plan_cache_mode = force_generic_plan SET lock_timeout = ''4s''',
      routine.signature
    );
  END LOOP;
END $$;
