//! Tests a server whose `connect` verifies the tokens of a provider, over real connections.

use std::assert_matches;
use std::time::Duration;

use jsonwebtoken::Algorithm::{ES256, RS256};
use serde_json::{Value, json};
use tracing::Instrument as _;
use wingbeat_channels::{Config, ConnectInfo, Endpoint, Params, Refusal, Routes, Running, Socket, not_found};
use wingbeat_client::{ConnectError, Message, OwnedMessage, WebSocket};
use wingbeat_jwt::Verifier;

use crate::support::{Answer, ISSUER, Provider, RSA_PEM, Signer, base64, claims, logged, now};

#[derive(serde::Deserialize)]
struct Claims {
    sub: String,
}

#[derive(PartialEq)]
struct User {
    sub: String,
}

impl Socket for User {
    type State = Verifier;

    fn channels(_: &mut Routes<Self>) {}

    async fn connect(params: &Params, cx: &ConnectInfo<Verifier>) -> Result<Self, Refusal> {
        // All tests share the log. The span shows which lines belong to this client.
        let span = tracing::info_span!("client", case = params.get("case"));
        let verified = cx.state().verify::<Claims>(params.get("token")).instrument(span).await?;
        cx.login(&verified.validity, Self { sub: verified.claims.sub })
    }

    fn id(&self) -> Option<String> {
        Some(format!("users:{}", self.sub))
    }
}

fn serve(verifier: Verifier) -> Running {
    let config = Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(2);
    Endpoint::new(config).with_state(verifier).socket::<User>("/socket").start(not_found()).unwrap()
}

async fn connect(server: &Running, case: &str, token: &str) -> Result<WebSocket, ConnectError> {
    let url = format!("ws://{}/socket/websocket?vsn=2.0.0&case={case}&token={token}", server.local_addr());
    wingbeat_client::connect(&url).await
}

fn status(error: &ConnectError) -> u16 {
    let ConnectError::Refused(response) = error else { panic!("{error}") };
    response.status().as_u16()
}

#[tokio::test]
async fn clients_connect_with_rs256_es256_and_a_rotated_key_while_the_provider_is_away() {
    let (rsa, curve, new) = (Signer::new("r", RS256), Signer::new("e", ES256), Signer::new("new", ES256));
    let provider = Provider::start(Answer::keys(&[&rsa, &curve])).await;
    let server = serve(provider.verifier());
    connect(&server, "rsa", &rsa.token()).await.unwrap();
    connect(&server, "curve", &curve.token()).await.unwrap();
    provider.answer(Answer::keys(&[&new]));
    connect(&server, "rotated", &new.token()).await.unwrap();
    provider.answer(Answer::HangUp);
    connect(&server, "kept", &new.token()).await.unwrap();
}

#[tokio::test]
async fn bad_tokens_are_refused_with_the_cause_in_the_log() {
    let signer = Signer::new("k1", RS256);
    let provider = Provider::start(Answer::keys(&[&signer])).await;
    let changed = |changes| signer.sign(json!({}), &claims(changes));
    let unsigned = format!("{}.{}.", base64(r#"{"alg":"none","kid":"k1"}"#), base64(claims(json!({})).to_string()));
    let cases = [
        ("audience", changed(json!({ "aud": "mail" })), r#"wrong audience: expected aud in ["chat"], found "mail""#),
        ("issuer", changed(json!({ "iss": "another" })), "wrong issuer"),
        ("none", unsigned, r#"the token's alg is "none", which is not supported"#),
        ("confused", Signer::secret("k1", RSA_PEM).token(), "the token's alg is HS256, which does not fit the key"),
        ("expired", changed(json!({ "exp": now() - 90 })), "the token expired "),
        ("forged", format!("{}AAAA", signer.token()), "the token's signature is wrong"),
        ("shape", changed(json!({ "sub": null })), "missing field `sub`"),
        ("missing", String::new(), "the token is missing"),
    ];
    let from_pem = Verifier::from_pem(RSA_PEM).unwrap().with_issuer(ISSUER).with_audience("chat");
    for (keys, verifier) in [("jwks", provider.verifier()), ("pem", from_pem)] {
        let server = serve(verifier);
        connect(&server, "good", &signer.token()).await.unwrap();
        for (name, token, cause) in &cases {
            let case = format!("{keys}-{name}");
            assert_eq!(status(&connect(&server, &case, token).await.unwrap_err()), 403, "{case}");
            let log = logged(&format!("client{{case=\"{case}\"}}"));
            assert!(matches!(&log[..], [line] if line.contains(cause)), "{case}: {log:?}");
            assert!(token.split('.').all(|part| part.is_empty() || logged(part).is_empty()), "{case}");
        }
    }
}

#[tokio::test]
async fn without_any_key_the_client_is_told_to_try_again() {
    let provider = Provider::start(Answer::HangUp).await;
    let server = serve(provider.verifier());
    let error = connect(&server, "away", &Signer::new("k1", ES256).token()).await.unwrap_err();
    assert_eq!(status(&error), 503);
    assert!(error.is_transient() && error.retry_after().is_some());
    let log = logged("client{case=\"away\"}");
    assert_matches!(&log[..], [line] if line.contains("cannot fetch the keys from"));
}

/// Sends a message on the topic `phoenix`, and returns the status of its reply.
async fn ask(socket: &mut WebSocket, event: &str, payload: Value) -> Value {
    socket.send(Message::Text(&json!([null, "1", "phoenix", event, payload]).to_string())).await.unwrap();
    loop {
        let Some(OwnedMessage::Text(text)) = socket.recv().await else { panic!("the socket has ended") };
        let message: Value = serde_json::from_str(&text).unwrap();
        if message[3] == "phx_reply" {
            return message[4]["status"].clone();
        }
    }
}

#[tokio::test]
async fn a_socket_ends_at_exp_unless_it_was_renewed_in_time() {
    let (old, new) = (Signer::new("old", ES256), Signer::new("new", ES256));
    let provider = Provider::start(Answer::keys(&[&old])).await;
    let server = serve(provider.verifier());
    let exp = now() + 4;
    let token = |exp: u64| old.sign(json!({}), &claims(json!({ "exp": exp })));
    // The token of `ending` expires a second later than that of `renewed`. So when `ending` closes, `renewed` has
    // outlived its first token.
    let mut renewed = connect(&server, "renewed", &token(exp)).await.unwrap();
    let mut ending = connect(&server, "ending", &token(exp + 1)).await.unwrap();

    provider.answer(Answer::keys(&[&old, &new]));
    let credentials = |token: String| json!({ "auth_query": format!("token={token}") });
    assert_eq!(ask(&mut renewed, "reauth", credentials(new.token())).await, "ok");
    assert_eq!(ask(&mut ending, "reauth", credentials(Signer::new("new", ES256).token())).await, "error");

    let end = async { while ending.recv().await.is_some() {} };
    tokio::time::timeout(Duration::from_secs(30), end).await.expect("the socket ends");
    assert!(now() > exp, "it has ended before its token");
    assert_eq!(ask(&mut renewed, "heartbeat", json!({})).await, "ok");
}
