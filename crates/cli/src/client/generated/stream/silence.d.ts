import type { Socket } from "../wingbeat.js";
/** @import { Socket } from "../wingbeat.js" */
/** Six times the interval of a worker's empty pieces. After this time, the server also counts an answer as lost. */
export declare const SILENCE_MS = 60000;
/** The longest delay of `setTimeout`. A timer with a longer one fires at once. */
export declare const MAX_DELAY_MS: number;
export declare class SilenceTimer {
    #private;
    /** @param {Socket} socket @param {number} limitMs @param {() => void} onSilence */
    constructor(socket: Socket, limitMs: number, onSilence: () => void);
    /** @param {number} [atMostMs] shortens the limit this time */
    restart(atMostMs?: number): void;
    stop(): void;
}
