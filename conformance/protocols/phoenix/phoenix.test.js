// Tests the current version of the unmodified npm package `phoenix`, over WebSockets of `ws` and by long poll.

import { client } from "../../kit/clients.js";
import { suite } from "./suite.js";

suite(await client("phoenix"), "WebSocket");
suite(await client("phoenix"), "long poll");
