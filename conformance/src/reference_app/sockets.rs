//! The sockets of the app, each with its own rule for who may connect.

use std::time::{Duration, UNIX_EPOCH};

use wingbeat_channels::token::{Validity, VerifyOptions};
use wingbeat_channels::{ConnectInfo, Params, Refusal, Routes, Socket};
use wingbeat_rooms::RoomChannel;

use super::board::Board;
use super::log::Log;
use super::presence::PresenceChannel;
use super::room::Room;

/// The data of a socket that channels use.
pub(super) trait AppSocket: Socket {
    /// The id in the token, if the socket requires one.
    fn user_id(&self) -> Option<u64> {
        None
    }

    /// The connect params, if the socket keeps them.
    fn params(&self) -> Option<&Params> {
        None
    }
}

/// Accepts all clients, except those with the param `reject`. The param `uid` sets the id.
pub(super) struct UserSocket {
    params: Params,
}

impl Socket for UserSocket {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Room<Self>>("room:*");
        routes.channel::<PresenceChannel<Self>>("presence:*");
        routes.channel::<Room<Self>>("exact");
        routes.channel::<Log<Self>>("log:*");
        routes.channel::<RoomChannel<Self, Board>>("board:*");
    }

    async fn connect(params: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        if params.get("reject").is_some() {
            return Err(Refusal::plain());
        }
        Ok(Self { params: params.clone() })
    }

    fn id(&self) -> Option<String> {
        self.params.get("uid").map(|uid| format!("user_socket:{uid}"))
    }
}

impl AppSocket for UserSocket {
    fn params(&self) -> Option<&Params> {
        Some(&self.params)
    }
}

/// Accepts all clients.
pub(super) struct PlainSocket;

impl Socket for PlainSocket {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Room<Self>>("room:*");
    }

    async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self)
    }
}

impl AppSocket for PlainSocket {}

/// Accepts clients with a valid token in the params.
pub(super) struct AuthSocket {
    user_id: u64,
}

/// Two weeks.
const MAX_AGE: Duration = Duration::from_hours(14 * 24);

/// The salt of the tokens, which names their purpose.
pub(super) const SALT: &str = "user socket";

impl Socket for AuthSocket {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Room<Self>>("room:*");
    }

    async fn connect(params: &Params, cx: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self { user_id: verify(params.get("token"), cx)? })
    }

    fn id(&self) -> Option<String> {
        Some(format!("users:{}", self.user_id))
    }
}

impl AppSocket for AuthSocket {
    fn user_id(&self) -> Option<u64> {
        Some(self.user_id)
    }
}

/// Returns the id in a valid token.
fn verify(token: Option<&str>, cx: &ConnectInfo<()>) -> Result<u64, Refusal> {
    Ok(cx.tokens().verify_with(SALT, token, VerifyOptions::DEFAULT.with_max_age(MAX_AGE))?)
}

/// Accepts clients with a valid token outside the URL: in a subprotocol or, by long poll, in a header field.
pub(super) struct BearerSocket {
    user_id: u64,
}

impl Socket for BearerSocket {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Room<Self>>("room:*");
    }

    async fn connect(_: &Params, cx: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self { user_id: verify(cx.auth_token(), cx)? })
    }

    fn id(&self) -> Option<String> {
        Some(format!("users:{}", self.user_id))
    }
}

impl AppSocket for BearerSocket {
    fn user_id(&self) -> Option<u64> {
        Some(self.user_id)
    }
}

/// Accepts a client until the time that it sends as its token, in milliseconds since 1970. The token may end
/// with a dash and a number, which stands for the client's rights. Channels see that number as the user's id.
#[derive(PartialEq)]
pub(super) struct ExpiringSocket(Option<u64>);

impl Socket for ExpiringSocket {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Room<Self>>("room:*");
        routes.channel::<Log<Self>>("log:*");
        routes.channel::<RoomChannel<Self, Board>>("board:*");
    }

    async fn connect(params: &Params, cx: &ConnectInfo<()>) -> Result<Self, Refusal> {
        let token = params.get("token").or(cx.auth_token()).or_else(|| cx.authorization()?.strip_prefix("Bearer "));
        let mut numbers = token.unwrap_or_default().split('-').map_while(|number| number.parse().ok());
        let expires_at = numbers.next().and_then(|millis| UNIX_EPOCH.checked_add(Duration::from_millis(millis)));
        let validity = Validity::new(None, Some(expires_at.ok_or_else(Refusal::plain)?), None);
        cx.login(&validity, Self(numbers.next()))
    }

    fn id(&self) -> Option<String> {
        Some("expiring".into())
    }
}

impl AppSocket for ExpiringSocket {
    fn user_id(&self) -> Option<u64> {
        self.0
    }
}

/// Refuses all clients. The param `why` is the reason.
pub(super) struct RejectSocket;

impl Socket for RejectSocket {
    type State = ();

    fn channels(_: &mut Routes<Self>) {}

    async fn connect(params: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Err(params.get("why").map_or_else(Refusal::plain, Refusal::reason))
    }
}
