//! A session begins with a login, which creates a character, and ends with a logout. All windows with the character's
//! token share it.
//!
//! The server cannot take a signed token back, so a logout revokes the character's tokens.

use wingbeat::prelude::*;

use crate::character::Character;

/// Why a token gives no access.
#[derive(Debug)]
pub(crate) enum SessionError {
    LoggedOut,
    /// The token is invalid or has expired, or this node has not yet read the revocations.
    Other(Refusal),
}

/// Returns the character of a valid token whose session has not ended. The page asks this before it connects.
pub(crate) async fn check(endpoint: &EndpointHandle, token: &str) -> Result<Character, SessionError> {
    // Report a logout even if the token has expired, because the page renews an expired token automatically.
    let login = Character::identify(endpoint.tokens(), token).map_err(|error| SessionError::Other(error.into()))?;
    match endpoint.check_revocation(&login.data.socket_id(), Some(login.signed_at)).await {
        Ok(()) => Character::verify(endpoint.tokens(), token).map_err(|error| SessionError::Other(error.into())),
        Err(refusal) if refusal.is_revoked() => Err(SessionError::LoggedOut),
        Err(refusal) => Err(SessionError::Other(refusal)),
    }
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
        let namesakes_token = namesake.sign(here.tokens()).unwrap();
        let yesterday = SignOptions::DEFAULT.with_signed_at(SystemTime::now() - Duration::from_secs(86_401));
        let expired = here.tokens().sign_with(SALT, &ada, yesterday).unwrap();
        assert_eq!(check(&there, &token).await.unwrap(), ada);
        assert!(matches!(check(&there, &expired).await, Err(SessionError::Other(_))));

        here.revoke(&ada.socket_id()).await.unwrap();
        // The other node has read the revocation when it delivers a later entry of the shared log.
        let mut later = there.subscribe("chat:later");
        here.broadcast("chat:later", "later", json!({})).unwrap();
        later.recv().await.unwrap().unwrap();
        for node in [&here, &there] {
            assert!(matches!(check(node, &token).await, Err(SessionError::LoggedOut)));
            assert!(matches!(check(node, &expired).await, Err(SessionError::LoggedOut)));
            assert_eq!(check(node, &namesakes_token).await.unwrap(), namesake);
        }
        assert!(here.revoke("").await.is_err());
    }

    #[tokio::test]
    async fn an_endpoint_without_revocations_says_so() {
        let error = Endpoint::new(Config::new()).handle().revoke("users:7").await.unwrap_err();
        assert!(error.to_string().contains("with_revocations"), "{error}");
    }
}
