export type JoinKind = "first" | "rejoin" | "repeated" | "handover";
export type HistoryEvent = {
    state?: string;
    missed?: number;
    at: string;
    self?: string;
    kept?: false;
};
