/** If a token expires within this time, the application must skip its cache, which might return the same token. */
export declare const URGENT_MS = 20000;
export type TokenCall = {
    round: number;
    skipCache: boolean;
    demand: number;
};
