import type { Channel, Socket } from "../wingbeat.js";
import type { PresenceList } from "./presence_list.js";
import type { SharedQueue } from "./shared_queue.js";
export type ConnectionState = "connecting" | "open" | "offline";
/** @import { Channel, Socket } from "../wingbeat.js" */
/** @import { PresenceList } from "./presence_list.js" */
/** @import { SharedQueue } from "./shared_queue.js" */
/**
 * `connecting` lasts until the first attempt ends. After a failed attempt or a lost connection, the state is `offline`
 * until a connection opens. It is also `offline` without a user.
 * @typedef {"connecting" | "open" | "offline"} ConnectionState
 */
export declare class Session {
    #private;
    user: string;
    /** @type {Map<unknown, PresenceList>} */
    presenceLists: Map<unknown, PresenceList>;
    /** @type {Map<string, SharedQueue>} by their key in the storage */
    queues: Map<string, SharedQueue>;
    /** @param {string} user @param {() => Socket} createSocket */
    constructor(user: string, createSocket: () => Socket);
    /** Creates the socket at the first call, because the application's function may not work while a server renders. */
    socket(): Socket<any>;
    /** Returns a function that disconnects. */
    connect(): () => void;
    /**
     * Leaves once React has run all effects of the present commit. Another component may take the topic over, as in a route
     * change, and the user then stays in its presence list. The cleanup of an effect can also still push.
     * @param {Channel} channel
     * @param {string | undefined} paramsText
     */
    leaveSoon(channel: Channel, paramsText: string | undefined): void;
    /**
     * Leaves a topic's channels now, except those that can share a new join.
     * @param {string} topic
     * @param {string} [paramsText] of the new join
     */
    finishLeaves(topic: string, paramsText?: string): void;
    getState: () => ConnectionState;
    subscribe: (/** @type {() => void} */ listener: () => void) => () => undefined;
}
