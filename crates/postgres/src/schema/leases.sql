IF old_version IS NULL THEN
  -- The right of each node to own rooms, by the clock of the server. The key begins with the time, so that a query can
  -- skip the old versions of a row: each renewal leaves one, and vacuum may have to keep them for hours.
  CREATE TABLE wingbeat.leases (
    id bigint NOT NULL,
    node bytea NOT NULL,
    ends_at timestamptz NOT NULL,
    last_generation bigint NOT NULL DEFAULT 0,
    PRIMARY KEY (ends_at, id)
  );

  -- The owner of each room, for as long as its lease lasts. A topic can be too long for an index, so the key is its SHA-256.
  CREATE TABLE wingbeat.owners (
    topic bytea PRIMARY KEY,
    lease_id bigint NOT NULL,
    generation bigint NOT NULL
  );

  -- Follows the clock in microseconds, but never goes back.
  CREATE SEQUENCE wingbeat.generation;

  -- One row: when the first lease began. Without it, the database has lost its leases.
  CREATE TABLE wingbeat.epoch (microseconds bigint PRIMARY KEY);
  CREATE UNIQUE INDEX ON wingbeat.epoch ((true));
END IF;

-- Takes the turn, and removes the leases that have ended. `_granted` is the last generation that the node has got for
-- `_lease`. If the database has an earlier one, a failover has lost a claim, and this lease ends, too.
CREATE OR REPLACE FUNCTION wingbeat.check_leases(_run timestamptz, _deadline timestamptz, _lease bigint, _granted bigint)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM wingbeat.take_turn('wingbeat.leases'::regclass);
  PERFORM wingbeat.check_request(_run, _deadline);
  DELETE FROM wingbeat.leases WHERE ends_at > (SELECT least(now(), max(ends_at)) - interval '1 min' FROM wingbeat.leases)
    AND (ends_at < clock_timestamp() OR id = _lease AND last_generation < _granted OR NOT EXISTS (SELECT FROM wingbeat.epoch));
END $$;

-- Returns the epoch.
CREATE OR REPLACE FUNCTION wingbeat.begin_lease(_run timestamptz, _deadline timestamptz, _lease bigint, _duration_ms bigint, _node bytea)
RETURNS bigint LANGUAGE plpgsql AS $$
BEGIN
  PERFORM wingbeat.check_leases(_run, _deadline, NULL::bigint, NULL::bigint);
  INSERT INTO wingbeat.epoch SELECT extract(epoch FROM clock_timestamp()) * 1000000 WHERE NOT EXISTS (SELECT FROM wingbeat.epoch);
  UPDATE wingbeat.leases SET ends_at = clock_timestamp() + _duration_ms * interval '1 ms' WHERE ends_at > now() AND id = _lease;
  IF NOT FOUND THEN
    INSERT INTO wingbeat.leases VALUES (_lease, _node, clock_timestamp() + _duration_ms * interval '1 ms');
  END IF;
  RETURN (SELECT microseconds FROM wingbeat.epoch);
END $$;

-- Also removes some owners whose lease has ended, from a random 256th of the table.
CREATE OR REPLACE FUNCTION wingbeat.renew_lease(
  _run timestamptz, _deadline timestamptz, _lease bigint, _granted bigint, _duration_ms bigint
) RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
  first_byte bytea := set_byte('0', 0, floor(random() * 256)::integer);
BEGIN
  PERFORM wingbeat.check_leases(_run, _deadline, _lease, _granted);
  DELETE FROM wingbeat.owners WHERE ctid = ANY (ARRAY(
    SELECT ctid FROM wingbeat.owners WHERE topic BETWEEN first_byte AND first_byte || decode(repeat('ff', 31), 'hex') LIMIT 1000
  )) AND lease_id <> ALL (ARRAY(SELECT id FROM wingbeat.leases WHERE ends_at > now()));
  UPDATE wingbeat.leases SET ends_at = clock_timestamp() + _duration_ms * interval '1 ms' WHERE ends_at > now() AND id = _lease;
  RETURN FOUND;
END $$;

CREATE OR REPLACE FUNCTION wingbeat.end_lease(_run timestamptz, _deadline timestamptz, _lease bigint) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM wingbeat.check_leases(_run, _deadline, NULL::bigint, NULL::bigint);
  DELETE FROM wingbeat.leases WHERE ends_at > now() AND id = _lease;
END $$;

-- Returns a row for each topic, with its new generation or the node that holds it; no rows if the lease has ended.
CREATE OR REPLACE FUNCTION wingbeat.claim_topics(_run timestamptz, _deadline timestamptz, _lease bigint, _granted bigint, _topics bytea[])
RETURNS TABLE (granted bigint, holder bytea) LANGUAGE plpgsql AS $$
DECLARE
  ids bigint[];
  nodes bytea[];
  wanted bytea;
  latest bigint;
BEGIN
  PERFORM wingbeat.check_leases(_run, _deadline, _lease, _granted);
  SELECT array_agg(id), array_agg(node) INTO ids, nodes FROM wingbeat.leases WHERE ends_at > now();
  IF array_position(ids, _lease) IS NULL THEN
    RETURN;
  END IF;
  FOREACH wanted IN ARRAY _topics LOOP
    granted := NULL;
    holder := (SELECT nodes[array_position(ids, lease_id)] FROM wingbeat.owners WHERE topic = wanted AND lease_id <> _lease);
    IF holder IS NULL THEN
      granted := greatest(coalesce(latest + 1, nextval('wingbeat.generation')), extract(epoch FROM clock_timestamp()) * 1000000);
      latest := granted;
      INSERT INTO wingbeat.owners VALUES (wanted, _lease, granted)
        ON CONFLICT (topic) DO UPDATE SET lease_id = _lease, generation = granted;
    END IF;
    RETURN NEXT;
  END LOOP;
  IF latest IS NOT NULL THEN
    UPDATE wingbeat.leases SET last_generation = setval('wingbeat.generation', latest) WHERE ends_at > now() AND id = _lease;
  END IF;
END $$;

CREATE OR REPLACE FUNCTION wingbeat.release_topics(_run timestamptz, _deadline timestamptz, _topics bytea[], _generations bigint[])
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM wingbeat.check_leases(_run, _deadline, NULL::bigint, NULL::bigint);
  FOR place IN 1..cardinality(_topics) LOOP
    DELETE FROM wingbeat.owners WHERE topic = _topics[place] AND generation = _generations[place];
  END LOOP;
END $$;

CREATE PROCEDURE wingbeat.commit_begin_lease(
  _run timestamptz, _deadline timestamptz, _lease bigint, _duration_ms bigint, _node bytea, INOUT epoch bigint = NULL
) LANGUAGE plpgsql AS $$
BEGIN
  epoch := wingbeat.begin_lease(_run, _deadline, _lease, _duration_ms, _node);
  COMMIT;
END $$;

CREATE PROCEDURE wingbeat.commit_renew_lease(
  _run timestamptz, _deadline timestamptz, _lease bigint, _granted bigint, _duration_ms bigint, INOUT is_renewed boolean = NULL
) LANGUAGE plpgsql AS $$
BEGIN
  is_renewed := wingbeat.renew_lease(_run, _deadline, _lease, _granted, _duration_ms);
  COMMIT;
END $$;

CREATE PROCEDURE wingbeat.commit_end_lease(_run timestamptz, _deadline timestamptz, _lease bigint) LANGUAGE plpgsql AS $$
BEGIN
  PERFORM wingbeat.end_lease(_run, _deadline, _lease);
  COMMIT;
END $$;

CREATE PROCEDURE wingbeat.commit_claim_topics(
  _run timestamptz, _deadline timestamptz, _lease bigint, _granted bigint, _topics bytea[],
  INOUT generations bigint[] = NULL, INOUT holders bytea[] = NULL
) LANGUAGE plpgsql AS $$
BEGIN
  SELECT pg_catalog.array_agg(granted), pg_catalog.array_agg(holder) INTO generations, holders
    FROM wingbeat.claim_topics(_run, _deadline, _lease, _granted, _topics);
  COMMIT;
END $$;

CREATE PROCEDURE wingbeat.commit_release_topics(_run timestamptz, _deadline timestamptz, _topics bytea[], _generations bigint[])
LANGUAGE plpgsql AS $$
BEGIN
  PERFORM wingbeat.release_topics(_run, _deadline, _topics, _generations);
  COMMIT;
END $$;
