// Tests the last version 1.7 of the unmodified npm package `phoenix`, over WebSockets of `ws` and by long poll.

import { client } from "../../kit/clients.js";
import { suite } from "./suite.js";

suite(await client("phoenix 1.7"), "WebSocket");
suite(await client("phoenix 1.7"), "long poll");
