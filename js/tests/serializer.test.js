import assert from "node:assert/strict";
import { test } from "node:test";
import { Serializer, SerializerV1 } from "../wingbeat.js";
import { endPointURL } from "../wingbeat/params.js";

/** @param {import("../wingbeat/serializer.js").Frame} frame */
const hex = (frame) => Buffer.from(/** @type {ArrayBuffer} */ (frame)).toString("hex");

/** @param {string} digits */
const frame = (digits) => {
  const bytes = Buffer.from(digits, "hex");
  return bytes.buffer.slice(bytes.byteOffset, bytes.byteOffset + bytes.length);
};

/** @param {any} message */
const encode = (message) => Serializer.encode(message, (frame) => frame);

/** @param {import("../wingbeat/serializer.js").Frame} frame */
const decode = (frame) => Serializer.decode(frame, (message) => message);

test("cl_text_is_an_array_of_five", () => {
  const payload = { message: "hi, \"you\"" };
  const message = { join_ref: "3", ref: "4", topic: "room:1", event: "said", payload };
  assert.equal(encode(message), '["3","4","room:1","said",{"message":"hi, \\"you\\""}]');
  assert.deepEqual(decode(String(encode(message))), message);
});

test("cl_what_is_missing_is_null_or_an_empty_object", () => {
  assert.equal(encode({ ref: "1", topic: "phoenix", event: "heartbeat" }), '[null,"1","phoenix","heartbeat",{}]');
});

test("cl_extra_items_are_ignored", () => {
  assert.equal(decode('[null,null,"t","e",{},6]').event, "e");
});

test("cl_frames_that_are_no_messages_throw", () => {
  for (const bad of ["", "{", "{}", "null", "[]", '["1","2","t","e"]', "[null,null,1,2,{}]", '"hello"', '{"2":"t","3":"e","4":1}']) {
    assert.throws(() => decode(bad), Error, bad);
  }
  for (const bad of ["", "00", "02ff01", "07", "000101"]) assert.throws(() => decode(frame(bad)), Error, bad);
});

test("cl_binary_push", () => {
  const payload = frame("0908");
  const message = { join_ref: "4", ref: "27", topic: "room:reply", event: "bin", payload };
  assert.equal(hex(encode(message)), "0001020a033432" + "37726f6f6d3a7265706c7962696e0908");
});

test("cl_binary_push_of_a_view", () => {
  const message = { join_ref: "4", ref: "27", topic: "t", event: "e" };
  const bytes = Uint8Array.from([1, 9, 8, 2]);
  const head = "000102010134323774" + "65";
  assert.equal(hex(encode({ ...message, payload: bytes.subarray(1, 3) })), `${head}0908`);
  assert.equal(hex(encode({ ...message, payload: new DataView(bytes.buffer, 3) })), `${head}02`);
  assert.equal(hex(encode({ ...message, payload: Uint16Array.from([0x0201]) })), `${head}0102`);
  assert.equal(hex(encode({ ...message, payload: new ArrayBuffer(0) })), head);
});

test("cl_lengths_of_a_binary_push_count_bytes", () => {
  const message = { join_ref: null, ref: null, topic: "ż🐦", event: "ö", payload: frame("ff") };
  assert.equal(hex(encode(message)), "0000000602" + "c5bcf09f90a6" + "c3b6" + "ff");
  assert.deepEqual(decode(frame("020602" + "c5bcf09f90a6" + "c3b6" + "ff")).topic, "ż🐦");
});

test("cl_version_1_is_an_object", () => {
  const message = { join_ref: "3", ref: "4", topic: "room:1", event: "said", payload: { a: 1 } };
  /** @param {any} message */
  const encode = (message) => JSON.parse(String(SerializerV1.encode(message, (frame) => frame)));
  assert.deepEqual(encode(message), message);
  const heartbeat = { join_ref: null, ref: "1", topic: "phoenix", event: "heartbeat" };
  assert.deepEqual(encode(heartbeat), { ref: "1", topic: "phoenix", event: "heartbeat", payload: {} });
  assert.throws(() => encode({ ...message, payload: new ArrayBuffer(1) }), /no binary/);
  const decode = (/** @type {string} */ frame) => SerializerV1.decode(frame, (message) => message);
  const reply = { topic: "room:1", event: "phx_reply", payload: { status: "ok", response: {} }, ref: "4" };
  assert.deepEqual(decode(JSON.stringify(reply)), { ...reply, join_ref: null });
  for (const bad of ["", "[]", "{}", "null", '{"topic":1,"event":"e"}']) assert.throws(() => decode(bad), Error, bad);
});

test("cl_binary_from_the_server", () => {
  for (const [digits, expected] of /** @type {[string, any][]} */ ([
    ["00010a0734726f6f6d3a7265706c7962696e707573680908", { join_ref: "4", ref: null, event: "binpush" }],
    ["0101020a02343237726f6f6d3a7265706c796f6b0908", { join_ref: "4", ref: "27", event: "phx_reply" }],
    ["020a03726f6f6d3a7265706c7962696e010203", { join_ref: null, ref: null, event: "bin" }],
  ])) {
    const { payload, ...rest } = decode(frame(digits));
    assert.deepEqual(rest, { ...expected, topic: "room:reply" });
    const bytes = rest.event === "phx_reply" ? payload.response : payload;
    assert.equal(hex(bytes), digits.slice(-2 * bytes.byteLength));
  }
});

test("cl_fields_of_a_binary_push_have_a_limit", () => {
  const message = { join_ref: null, ref: "1", topic: "t".repeat(256), event: "e", payload: frame("00") };
  assert.throws(() => encode(message), /at most 255 bytes/);
});

test("cl_j9_address_of_a_connection", () => {
  const params = { a: 1, none: null, o: { x: [1, "zwei"] }, vsn: "2.0.0" };
  const query = "a=1&o%5Bx%5D%5B0%5D=1&o%5Bx%5D%5B1%5D=zwei&vsn=2.0.0";
  for (const [endPoint, expected] of [
    ["ws://h/socket", "ws://h/socket/websocket?"],
    ["ws://h/socket/", "ws://h/socket/websocket?"],
    ["http://h/socket", "ws://h/socket/websocket?"],
    ["https://h/socket", "wss://h/socket/websocket?"],
  ]) {
    assert.equal(endPointURL(String(endPoint), params), expected + query);
  }
});

test("cl_j9_address_relative_to_the_page", (t) => {
  const scope = /** @type {any} */ (globalThis);
  t.after(() => delete scope.location);
  for (const [protocol, endPoint, expected] of [
    ["http:", "/socket", "ws://page:4000/socket/websocket?vsn=2.0.0"],
    ["https:", "/socket", "wss://page:4000/socket/websocket?vsn=2.0.0"],
    ["https:", "//other/socket", "wss://other/socket/websocket?vsn=2.0.0"],
  ]) {
    scope.location = new URL(`${protocol}//page:4000/chat?room=1`);
    assert.equal(endPointURL(String(endPoint), { vsn: "2.0.0" }), expected);
  }
});
