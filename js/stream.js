// The entry `wingbeat/stream`: reads AI answers from a topic, so that they survive a reload and appear in every tab.
//
// A worker broadcasts an answer as numbered pieces. The topic's history has those that were sent before the page joined.
// A socket has one `Subscription` for each topic, which collects the pieces in a `Transcript`. A `Reader` turns that
// into the body of a response, and a `Watcher` reports its state.
//
// These modules import only types and the small `Loader` from the browser client, so a page loads the client once.

export { resumableFetch } from "./stream/fetch.js";
export { watchAnswers } from "./stream/watcher.js";

/** @typedef {import("./stream/error.js").StreamError} StreamError */
/** @typedef {import("./stream/token.js").TopicToken} TopicToken */
/** @typedef {import("./stream/watcher.js").AnswerState} AnswerState */
