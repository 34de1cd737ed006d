export { Api } from "./backend/api.js";
export { WingbeatError } from "./backend/error.js";
export { signToken } from "./backend/token.js";
