export { resumableFetch } from "./stream/fetch.js";
export { watchAnswers } from "./stream/watcher.js";
export type StreamError = import("./stream/error.js").StreamError;
export type TopicToken = import("./stream/token.js").TopicToken;
export type AnswerState = import("./stream/watcher.js").AnswerState;
/** @typedef {import("./stream/error.js").StreamError} StreamError */
/** @typedef {import("./stream/token.js").TopicToken} TopicToken */
/** @typedef {import("./stream/watcher.js").AnswerState} AnswerState */
