//! A session begins with a login, which creates a character, and ends with a logout. All windows with the character's
//! token share it.
//!
//! A token opens connections for a day. The page keeps the token of its login, and exchanges it for new tokens of the
//! same character. The server cannot take a signed token back, so a logout revokes the session.

use std::time::Duration;

use wingbeat::prelude::*;
use wingbeat::token::{Dated, TokenError, Tokens, VerifyOptions};

use crate::character::{Character, SALT};

/// How long a token can be exchanged for a new one.
const RENEW_FOR: Duration = Duration::from_secs(30 * 24 * 60 * 60);

/// Returns the character of a token, even if the token is too old to open a connection.
pub(crate) fn identify(tokens: &Tokens, token: &str) -> Result<Dated<Character>, TokenError> {
    tokens.verify_dated(SALT, token, VerifyOptions::DEFAULT.with_max_age(RENEW_FOR))
}

/// Returns the character of a token whose session has not ended.
pub(crate) async fn check(endpoint: &EndpointHandle, token: &str) -> Result<Character, Refusal> {
    let login = identify(endpoint.tokens(), token)?;
    endpoint.check_revocation(&login.data.socket_id(), Some(login.signed_at)).await?;
    Ok(login.data)
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use wingbeat::channels::pubsub::Hub;
    use wingbeat::token::SignOptions;

    use super::*;

    const DAY: Duration = Duration::from_secs(24 * 60 * 60);

    #[test]
    fn only_recent_tokens_of_the_chat_identify_a_character() {
        let tokens = Tokens::new("a secret of the tests, long enough").unwrap();
        let other = Tokens::new("another secret, long enough as well").unwrap();
        let ada = Character::named("Ada").unwrap();
        let sign_days_ago = |days: u32| {
            tokens.sign_with(SALT, &ada, SignOptions::DEFAULT.with_signed_at(SystemTime::now() - days * DAY)).unwrap()
        };
        for (token, expected) in [
            (ada.sign(&tokens).unwrap(), Ok(ada.clone())),
            (sign_days_ago(29), Ok(ada.clone())),
            (sign_days_ago(31), Err(TokenError::Expired)),
            (ada.sign(&other).unwrap(), Err(TokenError::Invalid)),
            (tokens.sign("user socket", &ada).unwrap(), Err(TokenError::Invalid)),
            ("a.b.c".to_owned(), Err(TokenError::Invalid)),
        ] {
            assert_eq!(identify(&tokens, &token).map(|login| login.data), expected, "{token}");
        }
    }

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
        let yesterday = SignOptions::DEFAULT.with_signed_at(SystemTime::now() - 2 * DAY);
        let expired = here.tokens().sign_with(SALT, &ada, yesterday).unwrap();
        assert_eq!(check(&there, &token).await.unwrap(), ada);
        assert_eq!(check(&there, &expired).await.unwrap(), ada);

        here.revoke_session(&ada.socket_id(), &ada.session_id()).await.unwrap();
        // The other node has read the revocation when it delivers a later entry of the shared log.
        let mut later = there.subscribe("chat:later");
        here.broadcast("chat:later", "later", json!({})).unwrap();
        later.recv().await.unwrap().unwrap();
        for node in [&here, &there] {
            assert!(check(node, &token).await.unwrap_err().is_revoked());
            assert!(check(node, &expired).await.unwrap_err().is_revoked());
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
