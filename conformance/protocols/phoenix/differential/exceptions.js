// The rows of the tables of differences in README.md that a run can reach, by their first column.
// Code that hides or avoids a difference asks `run.excepts(ROWS.name)`.

export const ROWS = {
  delays: "delays before reconnects and rejoins",
  connectTimeout: "an attempt to connect that hangs",
  heartbeat: "a heartbeat without a reply",
  probe: "a hint that the connection may be dead",
  connect: "`connect()` before the next reconnect",
  replaceTransport: "`replaceTransport()`",
  ownClose: "a connection that the client closes",
  socketError: "`socket.onError` receives",
  handshake: "the query of the handshake",
  sharedJoin: "a second channel with the same topic and params",
  offlineJoin: "a join without a connection",
  rival: "a join of a topic that another channel tries to rejoin",
  leave: "`leave()`",
  waitingPushes: "`leave()` or `disconnect()` while pushes wait for the join",
  needlessLeave: "`leave()` of a channel that is errored, closed or not connected",
  closedJoin: "the server closes a channel before its reply to the join",
  closedPushes: "pushes when the channel closes",
  lostReplies: "a sent push whose reply can no longer come",
  falsyPayload: 'a payload of `null`, `0`, `false` or `""`',
  replyEvents: "`channel.onMessage` for a reply or a timeout",
  badFrame: "a frame that is not a message",
  presenceState: "the payload of `presence_state`",
  earlyDiffs: "presence diffs before the state",
};
