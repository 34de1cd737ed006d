export type State = import("./lifecycle.js").State;
/** Whether a payload has the exact shape of a piece. A field that is `null` counts as missing. @param {any} payload */
export declare function isPiece(payload: any): boolean;
/** @param {any[]} pieces @returns {State | null} */
export declare function stateAfter(pieces: any[]): State | null;
