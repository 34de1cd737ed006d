export type Outcome = {
    kind: "sent" | "rejected" | "delayed" | "crashed";
    value: any;
    /**
     * the delay that the server has requested
     */
    retryAfterMs?: number;
};
