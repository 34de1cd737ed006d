/** The most messages, topics, users, or pairs of user and topic in a call. */
export declare const MAX_ITEMS = 1000;
export type ApiRequest = import("./transport.js").ApiRequest;
export type Target = {
    topic: string;
    answer?: string;
    continues?: string;
};
/** @typedef {import("./transport.js").ApiRequest} ApiRequest */
/** @typedef {{ topic: string, answer?: string, continues?: string }} Target a checked ticket, or only a topic */
/** @param {unknown} topics @param {unknown} event @param {unknown} payload */
export declare function broadcast(topics: unknown, event: unknown, payload: unknown): import("./transport.js").ApiRequest | undefined;
/** @param {unknown} messages */
export declare function batch(messages: unknown): import("./transport.js").ApiRequest | undefined;
/** @param {string} topic @param {object} payload */
export declare const piece: (topic: string, payload: object) => import("./transport.js").ApiRequest;
/** @param {string[]} topics @returns {ApiRequest} */
export declare const answerStates: (topics: string[]) => ApiRequest;
/** @param {any} ticket @returns {Target} */
export declare function target(ticket: any): Target;
/** @param {unknown} value */
export declare function stopReason(value: unknown): string;
/** @param {unknown} users */
export declare function revoke(users: unknown): import("./transport.js").ApiRequest | undefined;
/** @param {unknown} user @param {unknown} session */
export declare function revokeSession(user: unknown, session: unknown): import("./transport.js").ApiRequest;
/** @param {unknown} users @param {unknown} topics */
export declare function revokeTopics(users: unknown, topics: unknown): import("./transport.js").ApiRequest | undefined;
/** @param {unknown} user */
export declare const disconnect: (user: unknown) => import("./transport.js").ApiRequest;
/** @param {unknown} user @param {unknown} topic */
export declare const kick: (user: unknown, topic: unknown) => import("./transport.js").ApiRequest;
/** @param {unknown} topic */
export declare const presence: (topic: unknown) => import("./transport.js").ApiRequest;
/** @param {unknown} topic */
export declare const topicInfo: (topic: unknown) => import("./transport.js").ApiRequest;
/** @param {unknown} user */
export declare const userInfo: (user: unknown) => import("./transport.js").ApiRequest;
/** @param {unknown} topic */
export declare const ownTopic: (topic: unknown) => string;
