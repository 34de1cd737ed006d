export type TokenCall = {
    round: number;
    skipCache: boolean;
    demand: number;
};
