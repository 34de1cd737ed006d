export type Init = {
    method: string;
    headers: Record<string, string>;
    body: string | undefined;
    signal: AbortSignal;
    keepalive: boolean;
    /**
     * not for React Native, whose XMLHttpRequest always sends cookies
     */
    credentials?: "include";
};
/**
 * @param {string} address
 * @param {Init} init
 * @param {(retryAfter?: string | null) => void} handleProgress called when a part of the response arrives, with its header
 *   `Retry-After`
 * @returns {Promise<any>} the JSON of the response
 */
export declare function request(address: string, init: Init, handleProgress: (retryAfter?: string | null) => void): Promise<any>;
