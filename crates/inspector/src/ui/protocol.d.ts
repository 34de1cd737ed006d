// The types of the server's replies. `src/page` and `src/view` create these, so a change here is needed there, too.
// Points in time are in seconds since 1970, durations are in seconds. Only the type checker reads this file. The server
// does not deliver it.

export type Side = "client" | "server";

/** The reply to the join: the source of the frames, the keys for filters, and the allowed actions. */
export interface Welcome {
  title: string;
  source: "server" | "proxy" | "file";
  keys: Key[];
  can: { toClient: boolean; toServer: boolean; close: boolean; kick: boolean; faults: boolean };
}

/** A key of the filter language. */
export interface Key {
  name: string;
  about: string;
  example: string;
  choices: { name: string; about: string }[];
}

export interface Tally {
  frames: number;
  messages: number;
  wireBytes: number;
}

export interface Connection {
  id: number;
  url: string;
  status: number;
  /** Always `false` for connections from a file, even if they have no end there. */
  isOpen: boolean;
  openedAt: number;
  client?: string | null;
  userAgent?: string | null;
  /** The node of the server that has it. */
  node?: string;
  socketId?: string | null;
  subprotocol?: string | null;
  extensions?: string | null;
  version: string;
  topics: string[];
  fromClient: Tally;
  fromServer: Tally;
  /** Whether it comes from a file without frame headers. Its tallies then have only messages and their payloads. */
  lacksHeaders?: boolean;
  forgotten: number;
  queueBytes?: number | null;
  rtt?: number | null;
  end?: End | null;
  /** Only in the reply for a single connection. */
  handshake?: Handshake;
}

export interface End {
  at: number;
  by?: Side | null;
  /** `null` if a file does not have it. */
  code: number | null;
  name: string;
  reason: string;
  /** `null` if a file does not tell who sent a Close. */
  isClean: boolean | null;
  cause?: string | null;
}

export interface Handshake {
  method: string;
  url: string;
  version: string;
  request: [string, string][];
  status: number;
  response: [string, string][];
  body: string;
  faults: string[];
}

export interface Connections {
  connections: Connection[];
  unrecorded: number;
  /** Whether a client has used long polling or server-sent events, which are not recorded. */
  hasHttpClients: boolean;
  bytes: number;
  maxBytes: number;
}

/** The reply to the last piece of an import. */
export interface Imported {
  connections: number;
  /** How much of the file the recorder did not keep because of its limits. */
  missingConnections: number;
  missingFrames: number;
  /** The line in which the file ends too early. */
  cutInLine: number | null;
}

/** A row of the list of frames. Defined in `view/row.rs`. */
export interface Row {
  connection: number;
  number?: number;
  kind: string;
  from?: Side;
  at: number;
  since_open: number;
  since_previous: number;
  /** If `false`, the bits, the masking key and the size on the wire are unknown. */
  has_header: boolean;
  first_byte: number;
  mask?: string;
  wire_bytes: number;
  message_bytes: number;
  fragments: number;
  first: number;
  protocol: string;
  preview: string;
  topic?: string;
  event?: string;
  status?: string;
  latency?: number;
  is_heartbeat: boolean;
  is_error: boolean;
  violation?: string;
  origin?: string;
}

/** A field of a frame header. Defined in `view/header.rs`. */
export interface Field {
  name: string;
  at: number;
  bits: string;
  value: string;
  meaning: string;
  section: string;
}

export interface Decoded {
  protocol: string;
  summary: string;
  topic?: string | null;
  event?: string | null;
  status?: string | null;
  request?: string | null;
  replyTo?: string | null;
  parts: [string, string][];
  body?: unknown;
  /** If a WebSocket message contains several messages of the protocol: all but the first. */
  more?: Decoded[];
}

/** A view of a payload. */
export interface Reading {
  name: string;
  text?: string | null;
  /** A value, or its JSON as text. */
  tree?: unknown;
}

/** A related frame, and the time between the two. */
export interface Counterpart {
  connection: number;
  number: number;
  latency: number;
}

/** All details of a frame. */
export interface Opened {
  row: Row;
  header: Field[];
  frames: Row[];
  decoded: Decoded;
  views: Reading[];
  withheld: boolean;
  /** The start and the end of each part of the content that hides a secret, in bytes. */
  masked?: [number, number][];
  /** The size of the stored content, in bytes. */
  keptBytes?: number;
  answers?: Counterpart | null;
  answeredBy?: Counterpart | null;
  diff?: [string, string][] | null;
}

export interface Topic {
  topic: string;
  members: number[];
  messages: number;
  perSecond: number;
  /** Members on all nodes of a server. */
  everywhere?: number;
  /** `metas` is a list in JSON. */
  presences?: { key: string; metas: string }[] | null;
}

export interface Second {
  at: number;
  fromClient: { frames: number; bytes: number };
  fromServer: { frames: number; bytes: number };
}

export interface Statistics {
  seconds: Second[];
  latency: {
    p50?: number | null;
    p95?: number | null;
    p99?: number | null;
    max?: number | null;
    unanswered: { connection: number; number: number; request: string; age: number | null }[];
  };
  kinds: Record<string, number>;
  compression: { wire: number; message: number };
}

/** A message that a `hold` rule delays, as `text` or, if it is binary, as `base64`. */
export interface Held {
  connection: number;
  id: number;
  from: Side;
  text?: string | null;
  base64?: string | null;
}
