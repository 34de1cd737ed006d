//! The state that the application, its backend and the server share, and the first rule that was broken.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tokio::sync::broadcast;

use super::step::{Behaviour, Event};

/// A user's name, which is also the user's token.
pub(super) type User = &'static str;

pub(super) const BOB: User = "bob";
pub(super) const CLEO: User = "cleo";

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Rule {
    PushAsItsUser,
    MessageForTheUser,
    FutureSettles,
    SocketFollowsTheUser,
    CallSeesEarlierCalls,
}

#[derive(Clone)]
pub(super) struct Fault {
    pub(super) rule: Rule,
    pub(super) detail: String,
}

#[derive(Clone)]
pub(super) struct World {
    state: Arc<Mutex<WorldState>>,
    /// Tells the server's connections of each event.
    pub(super) events: broadcast::Sender<Event>,
}

pub(super) struct WorldState {
    /// Who is logged in at the backend.
    pub(super) logged_in: Option<User>,
    pub(super) backend: Behaviour,
    pub(super) uses_cache: bool,
    pub(super) cache: Option<User>,
    pub(super) latency: Duration,
    pub(super) is_server_up: bool,
    /// The user of the newest connection that the server has accepted.
    pub(super) connected: Option<User>,
    pub(super) pushes: usize,
    pub(super) changes: usize,
    pub(super) fault: Option<Fault>,
}

impl World {
    pub(super) fn new() -> Self {
        let state = WorldState {
            logged_in: Some(BOB),
            backend: Behaviour::Works,
            uses_cache: true,
            cache: None,
            latency: Duration::from_millis(3),
            is_server_up: true,
            connected: None,
            pushes: 0,
            changes: 0,
            fault: None,
        };
        Self { state: Arc::new(Mutex::new(state)), events: broadcast::channel(64).0 }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, WorldState> {
        self.state.lock().unwrap()
    }

    pub(super) fn report(&self, rule: Rule, detail: String) {
        self.lock().fault.get_or_insert(Fault { rule, detail });
    }

    pub(super) fn handle_event(&self, event: Event) {
        let mut state = self.lock();
        match event {
            Event::Backend(behaviour) => state.backend = behaviour,
            Event::Cache(uses_cache) => state.uses_cache = uses_cache,
            Event::Latency(millis) => state.latency = Duration::from_millis(millis),
            Event::ServerDown => state.is_server_up = false,
            Event::ServerUp => state.is_server_up = true,
            Event::Cut | Event::Expiring(_) => {}
        }
        // The send fails while there is no connection.
        let _ = self.events.send(event);
    }
}
