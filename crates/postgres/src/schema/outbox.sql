IF old_version IS NULL THEN
  -- The messages of applications, until a node moves them to the log. A transaction only inserts here, so it waits for
  -- no other one.
  CREATE TABLE wingbeat.outbox (
    id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    transaction_id xid8 NOT NULL DEFAULT pg_current_xact_id(),
    -- For monitoring.
    added_at timestamptz NOT NULL DEFAULT statement_timestamp(),
    -- The topic, the event and the payload in UTF-8, each followed by a zero byte.
    message bytea NOT NULL
  ) WITH (vacuum_truncate = false); -- to shorten its file, vacuum would lock the table
  CREATE INDEX ON wingbeat.outbox (transaction_id);
END IF;

-- The messages of the outbox that `disconnect` has added. If a crash loses a row here, its message waits like any other.
CREATE UNLOGGED TABLE wingbeat.logouts (id bigint PRIMARY KEY, transaction_id xid8 NOT NULL) WITH (vacuum_truncate = false);

-- Sends an event to all members of a topic, if this transaction commits. The rules are those of the HTTP API.
CREATE OR REPLACE FUNCTION wingbeat.broadcast(topic text, event text, payload anycompatible) RETURNS void LANGUAGE plpgsql
SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  fault text;
  body text;
  encoded bytea;
  writer xid8;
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
  -- The transaction must get its id before the message does, see `floor_id` in `progress`.
  writer := pg_current_xact_id();
  INSERT INTO wingbeat.outbox (transaction_id, message) VALUES (writer, encoded);
END $$;

-- Closes all connections of the sockets with this id, if this transaction commits.
CREATE OR REPLACE FUNCTION wingbeat.disconnect(id text) RETURNS void LANGUAGE plpgsql
SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  writer xid8 := pg_current_xact_id();
BEGIN
  IF (length(id) BETWEEN 1 AND 1024) IS NOT TRUE THEN
    RAISE invalid_parameter_value USING MESSAGE =
      format('expected an id of 1 to 1024 characters, got %s', coalesce(length(id)::text, 'NULL'));
  END IF;
  WITH added AS (
    INSERT INTO wingbeat.outbox (transaction_id, message) VALUES (writer, convert_to(id, 'UTF8') || E'\\000disconnect\\000{}\\000')
    RETURNING outbox.id
  ) INSERT INTO wingbeat.logouts SELECT added.id, writer FROM added ON CONFLICT DO NOTHING;
END $$;
