//! The user socket, which authenticates users with a signed token.

use std::error::Error;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use wingbeat::RecentIds;
use wingbeat::prelude::*;
use wingbeat::token::{Dated, SignOptions, TokenError, Tokens, VerifyOptions};

use crate::chat_channel::ChatChannel;

/// The purpose of the token. Tokens signed for any other purpose are rejected.
const SALT: &str = "user socket";

/// Tokens are valid for two weeks, after which the user has to log in again.
pub const MAX_AGE: Duration = Duration::from_secs(14 * 24 * 60 * 60);

#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
pub struct User {
    pub name: String,
}

impl User {
    /// Identifies a user's connections: `EndpointHandle::disconnect("users:ada")` closes all of them.
    pub fn socket_id(&self) -> String {
        format!("users:{}", self.name)
    }
}

/// A single user connection. The server compares it with the socket of a renewed token.
#[derive(PartialEq)]
pub struct UserSocket {
    pub user: User,
}

impl Socket for UserSocket {
    type State = RecentIds;

    fn channels(routes: &mut Routes<Self>) {
{{plain}}        routes.channel::<ChatChannel>("chat:*");
{{typescript}}        routes
{{typescript}}            .channel::<ChatChannel>("chat:*")
{{typescript}}            .with_types(ChatChannel::types());
    }

    /// Rejects clients without a valid token, and closes the connection when the token expires or is revoked.
    /// The page then reconnects, is rejected, and shows the login form.
    async fn connect(_: &Params, cx: &ConnectInfo<RecentIds>) -> Result<Self, Refusal> {
        let token = verify(cx.tokens(), cx.auth_token())?;
        cx.login(&token.validity, Self { user: token.data })
    }

    fn id(&self) -> Option<String> {
        Some(self.user.socket_id())
    }
}

/// Signs a token for a new session. Call this only after the user has logged in.
pub fn sign(tokens: &Tokens, user: &User) -> Result<String, Box<dyn Error>> {
    let session = getrandom::u64()?.to_string();
    let options = SignOptions::DEFAULT.with_max_age(MAX_AGE);
    Ok(tokens.sign_with(SALT, user, options.with_session(&session))?)
}

/// Checks a token's signature and age. `cx.login` checks whether it was revoked.
pub fn verify(tokens: &Tokens, token: Option<&str>) -> Result<Dated<User>, TokenError> {
    tokens.verify_dated(SALT, token, VerifyOptions::DEFAULT)
}

#[cfg(test)]
mod tests {
    use tokio::time::timeout;
    use wingbeat::testing::TestEndpoint;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_connection_ends_when_its_token_expires() {
        let endpoint = TestEndpoint::start(crate::endpoint(Config::new()));
        let max_age = Duration::from_secs(30);
        let options = SignOptions::DEFAULT.with_max_age(max_age);
        let user = json!({ "name": "ada" });
        let token = endpoint.handle().tokens().sign_with(SALT, &user, options);
        let connecting = endpoint.connecting::<UserSocket>();
        let ada = connecting.auth_token(&token.unwrap()).await.unwrap();
        assert!(timeout(max_age / 2, ada.closed()).await.is_err());
        assert!(timeout(max_age, ada.closed()).await.is_ok());
    }
}
