export type ApiRequest = import("./transport.js").ApiRequest;
/** @typedef {import("./transport.js").ApiRequest} ApiRequest */
/** @param {unknown} topics @param {unknown} event @param {unknown} payload */
export declare function broadcast(topics: unknown, event: unknown, payload: unknown): import("./transport.js").ApiRequest | undefined;
/** @param {unknown} messages */
export declare function batch(messages: unknown): import("./transport.js").ApiRequest | undefined;
/** @param {string} topic @param {import("./pieces.js").Piece} payload */
export declare function piece(topic: string, payload: import("./pieces.js").Piece): import("./transport.js").ApiRequest;
/** @param {unknown} users */
export declare function revoke(users: unknown): import("./transport.js").ApiRequest | undefined;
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
