// What `stored_chat.test.js` needs from one bundle, so that all of it has the same error classes.

export { storedChat } from "wingbeat/ai-sdk/backend";
export { AnswerFailed } from "wingbeat/backend";
export { FakeApi } from "../../../../js/backend/testing.js";
