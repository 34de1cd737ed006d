//! A session begins with a login, which creates a character, and ends with a logout. All windows with the character's
//! token share it.
//!
//! The server cannot take a signed token back, so it has to remember each logout. This chat has no database. It stores
//! a logout in the history, which all nodes share, and which keeps it for as long as a token is valid.

use wingbeat::BroadcastError;
use wingbeat::prelude::*;
use wingbeat::token::TokenError;

use crate::character::Character;

/// Why a token gives no access.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum SessionError {
    Token(TokenError),
    LoggedOut,
}

impl From<SessionError> for Refusal {
    fn from(error: SessionError) -> Self {
        match error {
            SessionError::Token(error) => error.into(),
            SessionError::LoggedOut => Self::reason("logged out"),
        }
    }
}

/// Returns the character of a valid token whose session has not ended.
pub(crate) fn check(endpoint: &EndpointHandle, token: &str) -> Result<Character, SessionError> {
    // Report a logout even if the token has expired, because the page renews an expired token automatically.
    let character = Character::identify(endpoint.tokens(), token).map_err(SessionError::Token)?;
    if !endpoint.history(logout_topic(&character)).is_empty() {
        return Err(SessionError::LoggedOut);
    }
    Character::verify(endpoint.tokens(), token).map_err(SessionError::Token)
}

/// Stores the logout, and then closes the character's connections on all nodes. In the other order, the clients would
/// reconnect in between. After an error, call it again.
pub(crate) async fn end(endpoint: &EndpointHandle, character: &Character) -> Result<(), BroadcastError> {
    let topic = logout_topic(character);
    if endpoint.history(topic.as_str()).is_empty() {
        endpoint.broadcast_confirmed(topic, "logout", json!({})).await?;
    }
    endpoint.disconnect(&character.socket_id())
}

/// The history of `chat:*` covers this topic. No client can join it, because of its second colon.
fn logout_topic(character: &Character) -> String {
    format!("chat:logout:{}", character.id)
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, SystemTime};

    use wingbeat::channels::pubsub::Hub;
    use wingbeat::token::SignOptions;

    use super::*;
    use crate::character::SALT;

    #[tokio::test]
    async fn a_logout_ends_one_session_on_all_nodes_even_if_its_token_has_expired() {
        let hub = Hub::new();
        let start = |name| {
            let config = Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1);
            let config = config.with_secret_key_base("a secret of the tests, long enough");
            let endpoint = crate::endpoint(config).with_adapter(hub.node(name));
            let handle = endpoint.handle();
            (endpoint.start(not_found()).unwrap(), handle)
        };
        let ((_one, here), (_other, there)) = (start("one"), start("other"));
        tokio::join!(here.ready(), there.ready());
        let (ada, namesake) = (Character::named("Ada").unwrap(), Character::named("Ada").unwrap());
        let token = ada.sign(here.tokens()).unwrap();
        let yesterday = SignOptions::DEFAULT.with_signed_at(SystemTime::now() - Duration::from_secs(86_401));
        let expired = here.tokens().sign_with(SALT, &ada, yesterday).unwrap();
        assert_eq!(check(&there, &token), Ok(ada.clone()));
        assert_eq!(check(&there, &expired), Err(SessionError::Token(TokenError::Expired)));

        let mut logouts = [&here, &there].map(|node| node.subscribe(logout_topic(&ada)));
        end(&here, &ada).await.unwrap();
        for (node, logout) in [&here, &there].into_iter().zip(&mut logouts) {
            logout.recv().await.unwrap();
            assert_eq!(check(node, &token), Err(SessionError::LoggedOut));
            assert_eq!(check(node, &expired), Err(SessionError::LoggedOut));
            assert_eq!(check(node, &namesake.sign(node.tokens()).unwrap()), Ok(namesake.clone()));
        }
    }
}
