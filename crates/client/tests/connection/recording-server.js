// A server of Node for `recorded.rs`. It records each request, and answers as the first part of the path says.
// `GET /report/PATH` waits until the request for `/PATH` is over, and returns what the server has received.
// The argument is the version of HTTP: 1 or 2.

import http from "node:http";
import http2 from "node:http2";

/** @typedef {http.IncomingMessage | http2.Http2ServerRequest} Request */
/** @typedef {http.ServerResponse | http2.Http2ServerResponse} Response */

/** Byte number `n` of a body is `n % PERIOD`. */
const PERIOD = 251;

/** @type {Map<string, Promise<string>>} */
const reports = new Map();

/**
 * @param {Request} request
 * @returns {Promise<string>}
 */
function record(request) {
  let [bytes, isIntact] = [0, true];
  request.on("data", (/** @type {Buffer} */ data) => {
    for (const byte of data) isIntact &&= byte === bytes++ % PERIOD;
  });
  const length = request.headers["content-length"] ?? "none";
  return new Promise((resolve) => {
    const cut = () => resolve("cut");
    request.on("error", cut).on("aborted", cut).on("close", cut);
    request.socket.on("close", cut);
    request.on("end", () => {
      // Node also ends the body of a stream that the client has reset.
      if ("stream" in request && request.stream.rstCode) return cut();
      const body = isIntact ? `${bytes} bytes` : "damaged";
      resolve(`${request.method}, length ${length}, ${body}, trailers ${JSON.stringify(request.trailers)}`);
    });
  });
}

/**
 * Ends the connection, or resets the stream with `code`.
 * @param {Request} request
 * @param {number} code
 */
function stopUpload(request, code) {
  if ("stream" in request) {
    // The reset must follow the end of the response, which Node sends in a later turn of its event loop. The answer to
    // a Ping shows that the client has read all that was sent before it.
    const { stream } = request;
    const resetAfterResponse = () => {
      if (stream.destroyed) return;
      const hasEnded = stream.state.localClose === 1;
      stream.session?.ping(hasEnded ? () => stream.close(code) : resetAfterResponse);
    };
    resetAfterResponse();
  } else {
    request.socket.end(() => request.socket.destroy());
  }
}

/**
 * @param {Request} request
 * @param {Response} response
 */
async function serve(request, response) {
  const path = request.url ?? "";
  /** @param {number} status */
  const answer = (status, text = "answer") => Object.assign(response, { statusCode: status }).end(text);
  const behaviour = path.split("/")[1];
  if (behaviour === "report") {
    answer(200, (await reports.get(path.slice("/report".length))) ?? "nothing");
  } else if (behaviour === "late" || behaviour === "early") {
    const report = record(request);
    reports.set(path, report);
    if (behaviour === "late") await report;
    answer(behaviour === "late" ? 200 : 202);
  } else {
    // "refuse", "decline" and "abort" read one piece of the body and then stop. They must begin to read, because Node
    // would otherwise discard the whole body.
    request.once("data", () => {
      request.pause();
      answer(behaviour === "refuse" ? 413 : 202);
      if (behaviour === "decline") stopUpload(request, http2.constants.NGHTTP2_NO_ERROR);
      if (behaviour === "abort") stopUpload(request, http2.constants.NGHTTP2_INTERNAL_ERROR);
    });
  }
}

const server = process.argv.at(-1) === "2" ? http2.createServer(serve) : http.createServer(serve);
server.listen(0, "127.0.0.1", () => {
  const { port } = /** @type {import("node:net").AddressInfo} */ (server.address());
  console.log(`listening on http://127.0.0.1:${port}`);
});
