//! The backend, which signs tokens and calls the HTTP API.

use std::time::UNIX_EPOCH;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::hmac;
use serde_json::{Value, json};
use wingbeat_client::connection::{Connection, ConnectionOptions, Protocols};
use wingbeat_client::http::Request;
use wingbeat_client::http::header::{ACCEPT, AUTHORIZATION, CONTENT_LENGTH, CONTENT_TYPE, USER_AGENT};
use wingbeat_testkit::eventually_async;

use crate::Error;
use crate::server::{API_KEY, JWT_SECRET, Server};

/// Returns a token with these claims, which is valid for ten minutes.
pub(crate) fn token(mut claims: Value) -> String {
    let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
    claims["iat"] = now.into();
    claims["exp"] = (now + 600).into();
    let header = URL_SAFE_NO_PAD.encode(json!({ "typ": "JWT", "alg": "HS256" }).to_string());
    let signed = format!("{header}.{}", URL_SAFE_NO_PAD.encode(claims.to_string()));
    let key = hmac::Key::new(hmac::HMAC_SHA256, JWT_SECRET.as_bytes());
    format!("{signed}.{}", URL_SAFE_NO_PAD.encode(hmac::sign(&key, signed.as_bytes())))
}

/// Returns the JSON of one message for the HTTP API.
pub(crate) fn message(topic: &str, payload: &str) -> String {
    format!(r#"{{"topic": "{topic}", "event": "update", "payload": {payload}}}"#)
}

/// One connection to the HTTP API.
pub(crate) struct Caller {
    connection: Connection,
}

impl Caller {
    pub(crate) fn open(server: &Server, protocols: Protocols) -> Result<Self, Error> {
        let options = ConnectionOptions::default().with_dial(server.dial_options()).with_protocols(protocols);
        let (connection, _events) = Connection::open(server.origin(), options)?;
        Ok(Self { connection })
    }

    pub(crate) async fn wait_until_ready(&self) {
        let is_ready =
            async || self.connection.get("/ready").await.is_ok_and(|response| response.status().is_success());
        eventually_async("the server is ready", is_ready).await;
    }

    pub(crate) async fn broadcast(&self, message: String) -> Result<(), Error> {
        self.post("/api/broadcast", message).await
    }

    pub(crate) async fn batch(&self, messages: &[String]) -> Result<(), Error> {
        self.post("/api/batch", format!(r#"{{"messages": [{}]}}"#, messages.join(", "))).await
    }

    pub(crate) async fn close(self) {
        self.connection.close().await;
    }

    async fn post(&self, path: &str, body: String) -> Result<(), Error> {
        let request = Request::post(path)
            .header(USER_AGENT, "training/1.0")
            .header(ACCEPT, "application/json")
            .header(AUTHORIZATION, format!("Bearer {API_KEY}"))
            .header(CONTENT_TYPE, "application/json")
            .header(CONTENT_LENGTH, body.len())
            .body(body)?;
        let response = self.connection.request(request).await?.response().await?;
        if response.status().is_success() {
            return Ok(());
        }
        let body = String::from_utf8_lossy(response.body());
        Err(format!("expected success from {path}, got {}: {body}", response.status()).into())
    }
}
