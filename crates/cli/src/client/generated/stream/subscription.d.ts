import { Transcript } from "./transcript.js";
import type { Socket } from "../wingbeat.js";
import type { StreamError } from "./error.js";
import type { TopicToken } from "./token.js";
export type Subscriber = {
    role: "reader" | "watcher";
    /**
     * something has changed
     */
    update: () => void;
    /**
     * the channel has joined, so the time until the next piece counts
     */
    handleJoin: () => void;
    /**
     * the channel has to join or rejoin, so that time does not count
     */
    handleInterruption: () => void;
    /**
     * a reader has given up waiting for the join
     */
    handleUnreachable?: () => void;
    handleGap: () => void;
    /**
     * a piece has shown that the current answer is alive
     */
    handleLife: () => void;
    handleFailure: (error: StreamError) => void;
};
export declare class Subscription {
    #private;
    socket: Socket<any>;
    topic: string;
    transcript: Transcript;
    /** Whether the server has lost the current answer: since a gap, no piece of it has arrived. */
    isForgotten: boolean;
    /** @param {Socket} socket @param {string} topic */
    static of(socket: Socket, topic: string): Subscription;
    /** @param {Socket} socket @param {string} topic */
    constructor(socket: Socket, topic: string);
    /** Until then, the transcript may show an answer or an attempt that the rest of the history replaces. */
    get hasCaughtUp(): boolean;
    /** Whether the application has disconnected the socket, which may be a logout. */
    get isSocketStopped(): boolean;
    /** @param {Subscriber["role"]} role */
    has(role: Subscriber["role"]): boolean;
    /** @param {Subscriber} subscriber @param {TopicToken} token */
    add(subscriber: Subscriber, token: TopicToken): void;
    /** @param {Subscriber} subscriber */
    remove(subscriber: Subscriber): void;
    reportUnreachable(): void;
}
