export type ApiRequest = import("./transport.js").ApiRequest;
/** @typedef {import("./transport.js").ApiRequest} ApiRequest */
export declare class FetchTransport {
    #private;
    /** @param {string | URL} url @param {string} key */
    constructor(url: string | URL, key: string);
    newKey(): `${string}-${string}-${string}-${string}-${string}`;
    /** @param {ApiRequest} request @param {(outcome: import("./transport.js").Outcome) => void} report */
    start(request: ApiRequest, report: (outcome: import("./transport.js").Outcome) => void): {
        isSent: boolean;
        abort: () => void;
    };
}
