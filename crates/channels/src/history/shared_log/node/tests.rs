//! Tables of a node's state, an event, and the result. Time and the broker's answers are simulated.
//!
//! An earlier node has written messages and one revocation, and is gone. The log has dropped its first entry, so the
//! node of the tables waits 2 s for a checkpoint, which nobody writes. Before that, it waits 2 s for the other nodes.
//! In each row, it has read the revocation and has just entered the state. Only a `New` node has read nothing yet.
//!
//! | event      | the broker                                                                                    |
//! |------------|-----------------------------------------------------------------------------------------------|
//! | `emptied`  | loses the log and keeps its connections, as after FLUSHDB; a read then waits 3 s for an entry |
//! | `restored` | restarts with a backup from before the revocation                                             |
//! | `full`     | refuses broadcasts, and takes the entries for other nodes, as Redis does                      |
//! | `jammed`   | is full and refuses all entries, as NATS does                                                 |
//! | `away`     | cannot be reached                                                                             |
//! | `back`     | can be reached again                                                                          |
//!
//! With `sends`, a broadcast waits in the outbox. With `closed`, the application has closed the adapter. The last
//! column says whether the log has the revocation in the end. An event such as `5 s` lets the node run for that long.

use crate::history::simulation::scene::{Scene, answer_new_node};

/// The application sends a broadcast just after the last event, and the node runs for 10 s.
const RUNNING: &str = "\
state              | event            | next states                                      | broadcast | revocation
New                | nothing          | AwaitsNodes, AwaitsCheckpoint, Ready             | sent      | stored
New                | away             |                                                  | waits     | stored
New                | away, 60 s, back | AwaitsCheckpoint, Ready                          | sent      | stored
ReadingOld         | nothing          | AwaitsNodes, AwaitsCheckpoint, Ready             | sent      | stored
ReadingOld         | emptied          | Ready                                            | sent      | stored
ReadingOld         | restored         | AwaitsNodes, AwaitsCheckpoint, Ready             | sent      | stored
ReadingOld         | full             | AwaitsNodes, AwaitsCheckpoint, Ready             | waits     | stored
ReadingOld         | restored, jammed | AwaitsNodes, AwaitsCheckpoint, Ready             | waits     | lost
ReadingOld         | away             |                                                  | waits     | stored
AwaitsNodes        | nothing          | AwaitsCheckpoint, Ready                          | sent      | stored
AwaitsNodes        | emptied          | AwaitsCheckpoint, RereadsBeforeReady, Ready      | sent      | stored
AwaitsNodes        | restored         | ReadingOld, AwaitsNodes, AwaitsCheckpoint, Ready | sent      | stored
AwaitsNodes        | full             | AwaitsCheckpoint, Ready                          | waits     | stored
AwaitsNodes        | restored, jammed | ReadingOld, AwaitsNodes, AwaitsCheckpoint, Ready | waits     | lost
AwaitsNodes        | away             | AwaitsCheckpoint, Ready                          | waits     | stored
AwaitsCheckpoint   | nothing          | Ready                                            | sent      | stored
AwaitsCheckpoint   | emptied          | Ready, Rereads, Ready                            | sent      | stored
AwaitsCheckpoint   | restored         | RereadsBeforeReady, AwaitsCheckpoint, Ready      | sent      | stored
AwaitsCheckpoint   | full             | Ready                                            | waits     | stored
AwaitsCheckpoint   | restored, jammed | RereadsBeforeReady, AwaitsCheckpoint, Ready      | waits     | lost
AwaitsCheckpoint   | away             | Ready                                            | waits     | stored
RereadsBeforeReady | nothing          | AwaitsCheckpoint, Ready                          | sent      | stored
RereadsBeforeReady | emptied          | Ready                                            | sent      | stored
RereadsBeforeReady | restored         | AwaitsCheckpoint, Ready                          | sent      | stored
RereadsBeforeReady | full             | AwaitsCheckpoint, Ready                          | waits     | stored
RereadsBeforeReady | restored, jammed | AwaitsCheckpoint, Ready                          | waits     | lost
RereadsBeforeReady | away             |                                                  | waits     | stored
Ready              | nothing          |                                                  | sent      | stored
Ready              | emptied          | Rereads, Ready                                   | sent      | stored
Ready              | restored         | Rereads, Ready                                   | sent      | stored
Ready              | full             |                                                  | waits     | stored
Ready              | restored, jammed | Rereads, Ready                                   | waits     | lost
Ready              | away             |                                                  | waits     | stored
Rereads            | nothing          | Ready                                            | sent      | stored
Rereads            | emptied          | Ready                                            | sent      | stored
Rereads            | restored         | Ready                                            | sent      | stored
Rereads            | full             | Ready                                            | waits     | stored
Rereads            | restored, jammed | Ready                                            | waits     | lost
Rereads            | away             |                                                  | waits     | stored";

/// The same for a log that is replaced twice. After 5 s, the node has written the revocation back once. After 1 s, it
/// has not noticed yet that the log is empty.
const REPLACED_TWICE: &str = "\
state   | event                           | next states    | broadcast | revocation
Ready   | emptied, 5 s, emptied           | Rereads, Ready | sent      | stored
Ready   | emptied, 5 s, restored          | Rereads, Ready | sent      | stored
Ready   | emptied, 1 s, restored          | Rereads, Ready | sent      | stored
Ready   | restored, 5 s, restored         | Rereads, Ready | sent      | stored
Ready   | restored, 5 s, emptied          | Rereads, Ready | sent      | stored
Ready   | restored, 5 s, restored, jammed | Rereads, Ready | waits     | lost
Rereads | emptied, 5 s, emptied           | Rereads, Ready | sent      | stored";

/// The application sends a broadcast just after the last event, and the node runs until the broadcast has ended.
const LONG_WAITS: &str = "\
state   | event   | takes | broadcast | last state
New     | away    | 45 s  | given up  | ReadingOld
Ready   | nothing | 0 s   | sent      | Ready
Ready   | away    | 45 s  | given up  | Ready
Ready   | full    | 45 s  | given up  | Ready
Rereads | away    | 45 s  | given up  | Rereads";

/// In this table, a new node lacks messages that only one other node has. That node is paused for a while. The last two
/// columns say what a client with an old position gets, when the new node has become ready, and 20 s later.
const LATE_CHECKPOINT: &str = "\
the other node | pause | ready after | at first | later
answers        | 0 s   | 0 s         | messages | messages
answers        | 1 s   | 1 s         | messages | messages
answers        | 5 s   | 2 s         | gap      | messages
is gone        | 0 s   | 2 s         | gap      | gap";

/// The node begins to stop just after the event, and has 10 s for that. Times are rounded down.
///
/// The last check interrupts a read only if the reader is in step. So a node that still reads old entries notices an
/// emptied log only when its read times out. If it has less time than that, it ends with a warning. Its time of
/// reading also counts towards the second for which it waits for a broker that is away.
///
/// A full broker confirms the report of the waiting broadcast after 2 s, and the node's 5 s of patience begin then.
const STOPPING: &str = "\
state              | event            | takes | warning      | revocation
New                | away             | 0 s   |              | stored
ReadingOld         | nothing          | 0 s   |              | stored
ReadingOld         | emptied          | 3 s   |              | stored
ReadingOld         | restored         | 0 s   |              | stored
ReadingOld         | full             | 0 s   |              | stored
ReadingOld         | restored, jammed | 10 s  | Lost(1)      | lost
ReadingOld         | away             | 0 s   | Unchecked(1) | stored
AwaitsNodes        | nothing          | 0 s   |              | stored
AwaitsNodes        | emptied          | 0 s   |              | stored
AwaitsNodes        | restored         | 0 s   |              | stored
AwaitsNodes        | full             | 0 s   |              | stored
AwaitsNodes        | restored, jammed | 10 s  | Lost(1)      | lost
AwaitsNodes        | away             | 1 s   | Unchecked(1) | stored
AwaitsCheckpoint   | nothing          | 0 s   |              | stored
AwaitsCheckpoint   | emptied          | 0 s   |              | stored
AwaitsCheckpoint   | restored         | 0 s   |              | stored
AwaitsCheckpoint   | full             | 0 s   |              | stored
AwaitsCheckpoint   | restored, jammed | 10 s  | Lost(1)      | lost
AwaitsCheckpoint   | away             | 1 s   | Unchecked(1) | stored
RereadsBeforeReady | nothing          | 0 s   |              | stored
RereadsBeforeReady | emptied          | 3 s   |              | stored
RereadsBeforeReady | restored         | 0 s   |              | stored
RereadsBeforeReady | full             | 0 s   |              | stored
RereadsBeforeReady | restored, jammed | 10 s  | Lost(1)      | lost
RereadsBeforeReady | away             | 10 s  | Lost(1)      | stored
Ready              | nothing          | 0 s   |              | stored
Ready              | emptied          | 0 s   |              | stored
Ready              | restored         | 0 s   |              | stored
Ready              | full             | 0 s   |              | stored
Ready              | restored, jammed | 10 s  | Lost(1)      | lost
Ready              | away             | 1 s   | Unchecked(1) | stored
Ready              | sends            | 0 s   |              | stored
Ready              | sends, full      | 7 s   |              | stored
Ready              | sends, away      | 5 s   | Unchecked(1) | stored
Ready              | sends, closed    | 0 s   | Unchecked(1) | stored
Rereads            | nothing          | 0 s   |              | stored
Rereads            | emptied          | 3 s   |              | stored
Rereads            | restored         | 0 s   |              | stored
Rereads            | full             | 0 s   |              | stored
Rereads            | restored, jammed | 10 s  | Lost(1)      | lost
Rereads            | away             | 10 s  | Lost(1)      | stored";

fn check(table: &str, play: impl Fn(&str, &str) -> [String; 3]) {
    let mut wrong = Vec::new();
    for row in table.lines().skip(1) {
        let cells = Vec::from_iter(row.split('|').map(str::trim));
        let result = play(cells[0], cells[1]);
        if result != cells[2..] {
            wrong.push(format!("expected {cells:?}, got {result:?}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn a_running_node_follows_the_table() {
    check(RUNNING, |state, events| Scene::new(state, events).watch());
}

#[test]
fn a_node_whose_log_is_replaced_twice_follows_the_table() {
    check(REPLACED_TWICE, |state, events| Scene::new(state, events).watch());
}

#[test]
fn a_broadcast_that_waits_follows_the_table() {
    check(LONG_WAITS, |state, events| Scene::new(state, events).await_broadcast());
}

#[test]
fn a_node_that_lacks_messages_follows_the_table() {
    check(LATE_CHECKPOINT, answer_new_node);
}

#[test]
fn a_node_that_stops_follows_the_table() {
    check(STOPPING, |state, events| Scene::new(state, events).stop());
}
