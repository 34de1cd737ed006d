export type Init = {
    method: string;
    headers: Record<string, string>;
    body: string | undefined;
    signal: AbortSignal;
    keepalive: boolean;
};
/**
 * @typedef {object} Init
 * @property {string} method
 * @property {Record<string, string>} headers
 * @property {string | undefined} body
 * @property {AbortSignal} signal
 * @property {boolean} keepalive
 */
/**
 * @param {string} address
 * @param {Init} init
 * @param {() => void} handleProgress called when a part of the response arrives
 * @returns {Promise<any>} the JSON of the response
 */
export declare function request(address: string, init: Init, handleProgress: () => void): Promise<any>;
