export type Stage = "unused" | "joining" | "late" | "next" | "joined" | "closed";
