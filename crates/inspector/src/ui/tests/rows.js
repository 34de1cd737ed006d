// Creates rows as the server sends them, for tests.

/** @typedef {import("../protocol.js").Row} Row */

/**
 * Creates the row of a client's text frame. `known` replaces some of its values.
 * @param {Partial<Row>} [known]
 * @returns {Row}
 */
export function row(known = {}) {
  return {
    connection: 1,
    number: 1,
    kind: "text",
    from: "client",
    at: 1_797_532_500,
    since_open: 1.5,
    since_previous: 0.25,
    has_header: true,
    first_byte: 0x81,
    mask: "37fa213d",
    wire_bytes: 11,
    message_bytes: 5,
    fragments: 1,
    first: 1,
    protocol: "text",
    preview: "Hello",
    is_heartbeat: false,
    is_error: false,
    ...known,
  };
}

/** `Hello` in three frames, with a Ping before the last one. */
export const fragmented = () => [
  row({ number: 1, first_byte: 0x01, wire_bytes: 8, message_bytes: 2, fragments: 0, preview: "He" }),
  row({
    number: 2,
    first_byte: 0x00,
    wire_bytes: 8,
    message_bytes: 2,
    fragments: 0,
    preview: "ll",
    kind: "continuation",
  }),
  row({ number: 3, first_byte: 0x89, wire_bytes: 6, message_bytes: 0, fragments: 0, preview: "", kind: "ping" }),
  row({ number: 4, first_byte: 0x80, wire_bytes: 23, message_bytes: 5, fragments: 3 }),
];
