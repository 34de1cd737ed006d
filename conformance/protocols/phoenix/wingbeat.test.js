// Tests our browser client, over WebSockets of `ws` and by long poll.

import { client } from "../../kit/clients.js";
import { suite } from "./suite.js";

suite(await client("wingbeat"), "WebSocket");
suite(await client("wingbeat"), "long poll");
