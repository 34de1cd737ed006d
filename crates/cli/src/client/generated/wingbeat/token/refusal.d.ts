export type RefusalKind = "no right" | "revoked token" | "revoked socket" | "invalid token" | "too many channels" | "other user" | "other";
