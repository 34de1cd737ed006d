import type { JoinKind } from "./cursor.js";
import type { Member } from "./member.js";
export type Admitted = {
    member: Member;
    kind: JoinKind | undefined;
};
export type Call = {
    member: Member;
    depth: number;
    canShare: boolean;
};
