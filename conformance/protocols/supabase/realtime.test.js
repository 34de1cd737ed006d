// Tests the unmodified npm package @supabase/realtime-js in Node: the current version, and one from two years ago.

import { createRequire } from "node:module";

import { suite } from "./suite.js";

const require = createRequire(import.meta.url);

suite({
  name: "realtime-js of today",
  RealtimeClient: require("@supabase/realtime-js").RealtimeClient,
  can: { bytes: true, httpSend: true, waits: true },
});

suite({
  name: "realtime-js of today, with version 1 of the wire",
  RealtimeClient: require("@supabase/realtime-js").RealtimeClient,
  options: { vsn: "1.0.0" },
  can: { options: { vsn: "1.0.0" } },
});

suite({
  name: "realtime-js of two years ago",
  RealtimeClient: require("realtime-js-2.11").RealtimeClient,
  can: {},
});
