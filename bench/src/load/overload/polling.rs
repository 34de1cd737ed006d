//! The long-poll client of the overloads.

use std::io::{self, Error};

use serde_json::{Value, json};
use tokio::try_join;

use super::link::{self, Downlink, Uplink};
use crate::load::target::Target;

/// A long-poll session, and the HTTP connection for its requests.
pub(super) struct PollingClient {
    pub(super) uplink: Uplink,
    downlink: Downlink,
    token: String,
    /// The number of requests so far. Without numbers, the server would drop a POST that equals an earlier one.
    requests: usize,
}

impl PollingClient {
    pub(super) async fn join(target: Target, bytes_per_second: usize, topic: &str) -> io::Result<Self> {
        let (uplink, downlink) = link::connect(target, bytes_per_second).await?;
        let mut client = Self { uplink, downlink, token: String::new(), requests: 0 };
        client.token = client.request("GET", &[], &[410]).await?["token"].as_str().unwrap_or_default().to_owned();
        client.ask(json!(["1", "1", topic, "phx_join", {}]).to_string().as_bytes()).await?;
        Ok(client)
    }

    /// Posts a message, and polls for its reply, which must have the status `ok`.
    pub(super) async fn ask(&mut self, message: &[u8]) -> io::Result<()> {
        self.request("POST", message, &[200]).await?;
        let reply = self.poll().await?;
        if reply[4]["status"] == "ok" { Ok(()) } else { Err(Error::other(format!("expected ok, found {reply}"))) }
    }

    /// Polls until a message arrives.
    pub(super) async fn poll(&mut self) -> io::Result<Value> {
        loop {
            if let Some(message) = self.request("GET", &[], &[200, 204]).await?["messages"][0].as_str() {
                return Ok(serde_json::from_str(message)?);
            }
        }
    }

    /// The head of the next request.
    pub(super) fn next_head(&mut self, method: &str, body_bytes: usize) -> Vec<u8> {
        self.requests += 1;
        let Self { token, requests, .. } = self;
        format!(
            "{method} /socket/longpoll?vsn=2.0.0&token={token} HTTP/1.1\r\nhost: h\r\n\
             accept: application/json; post={requests}\r\ncontent-length: {body_bytes}\r\n\r\n"
        )
        .into_bytes()
    }

    /// Returns the body of the response, which must have one of these `statuses`.
    async fn request(&mut self, method: &str, body: &[u8], statuses: &[u16]) -> io::Result<Value> {
        let head = self.next_head(method, body.len());
        self.uplink.send(&head).await?;
        let receiving = async {
            let head = self.downlink.receive_head(200).await?;
            let len = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
            let len = len.ok_or_else(|| Error::other(format!("expected a content-length, found {head}")))?;
            let response: Value = serde_json::from_slice(&self.downlink.receive(|_| Some(len)).await?)?;
            if !statuses.iter().any(|status| response["status"] == *status) {
                return Err(Error::other(format!(
                    "expected {statuses:?} for a {method}, found {}",
                    response["status"]
                )));
            }
            Ok(response)
        };
        Ok(try_join!(biased; receiving, self.uplink.send(body))?.0)
    }
}
