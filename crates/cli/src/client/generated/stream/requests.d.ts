import type { Socket } from "../wingbeat.js";
export declare class Requests {
    #private;
    /** @type {Set<{handleAsk: () => void, handleFailedResume: () => void, update: () => void}>} */
    watchers: Set<{
        handleAsk: () => void;
        handleFailedResume: () => void;
        update: () => void;
    }>;
    /** @param {Socket} socket */
    static of(socket: Socket): Requests;
    get isPending(): boolean;
    /** @param {boolean} isResume */
    begin(isResume: boolean): void;
    /** @param {boolean} isFailedResume */
    end(isFailedResume: boolean): void;
}
