//! The deprecated names of methods. Each only forwards to the current name.

use crate::dial::DialOptions;
use crate::error::ConnectError;
use crate::websocket::options::ConnectOptions;
use crate::websocket::{ConnectEvent, WebSocket};

impl WebSocket {
    #[deprecated(note = "use `connect_with_observer`")]
    #[doc(hidden)]
    pub async fn connect_telling(
        url: &str,
        options: &ConnectOptions,
        observer: &(dyn Fn(ConnectEvent<'_>) + Send + Sync),
    ) -> Result<Self, ConnectError> {
        Self::connect_with_observer(url, options, observer).await
    }
}

impl DialOptions {
    #[deprecated(note = "use `with_one_handshake_at_a_time`")]
    #[doc(hidden)]
    #[must_use]
    pub fn with_takes_turns(self, takes_turns: bool) -> Self {
        self.with_one_handshake_at_a_time(takes_turns)
    }
}
