//! Users who connect over TLS, log in and join their topic.

use std::io;
use std::ops::Range;

use rustls::{HandshakeKind, NamedGroup};

use super::{CONNECTING, Protocol};
use crate::load::target::Target;
use crate::load::tls::browser::{Browser, BrowserStream, KeyShares, check_handshake};

/// A load of TLS handshakes, each followed by a login.
#[derive(Debug)]
pub struct TlsUsers {
    target: Target,
    protocol: Protocol,
    shares: KeyShares,
    /// The clients that have connected before and hold tickets. Empty if every handshake is a full one.
    returning: Vec<Browser>,
    next_user: usize,
    streams: Vec<BrowserStream>,
    group: Option<NamedGroup>,
}

impl TlsUsers {
    /// Creates a load of full handshakes.
    pub fn new(target: Target, protocol: Protocol, shares: KeyShares) -> Self {
        Self { target, protocol, shares, returning: Vec::new(), next_user: 0, streams: Vec::new(), group: None }
    }

    /// Gets session tickets, so that all later handshakes are resumed.
    ///
    /// # Errors
    /// As [`connect`](Self::connect).
    pub fn get_tickets(&mut self) -> io::Result<()> {
        let browsers = self.new_browsers(CONNECTING)?;
        self.log_in(&browsers, 0..CONNECTING, HandshakeKind::Full)?;
        self.returning = browsers;
        self.next_user = CONNECTING;
        Ok(())
    }

    /// Connects `count` users whom the server has not seen before.
    ///
    /// # Errors
    /// The server rejects a user, asks for a second hello, or does not resume a session.
    pub fn connect(&mut self, count: usize) -> io::Result<()> {
        let end = self.next_user + count;
        while self.next_user < end {
            let users = self.next_user..end.min(self.next_user + CONNECTING);
            self.next_user = users.end;
            let (streams, group) = if self.returning.is_empty() {
                self.log_in(&self.new_browsers(users.len())?, users, HandshakeKind::Full)?
            } else {
                self.log_in(&self.returning, users, HandshakeKind::Resumed)?
            };
            self.streams.extend(streams);
            self.group = group;
        }
        Ok(())
    }

    /// Drops all connections.
    pub fn disconnect(&mut self) {
        self.streams.clear();
    }

    /// The key exchange that the server chose for the latest user.
    pub fn group(&self) -> Option<NamedGroup> {
        self.group
    }

    fn new_browsers(&self, count: usize) -> io::Result<Vec<Browser>> {
        (0..count).map(|_| Browser::new(self.shares)).collect()
    }

    /// Logs these users in at the same time. Returns their connections, and the key exchange of the last one.
    fn log_in(
        &self,
        browsers: &[Browser],
        users: Range<usize>,
        kind: HandshakeKind,
    ) -> io::Result<(Vec<BrowserStream>, Option<NamedGroup>)> {
        let greeted = browsers.iter().take(users.len()).map(|browser| browser.greet(self.target.connect(0)?));
        let mut streams = greeted.collect::<io::Result<Vec<_>>>()?;
        self.protocol.log_in_over(&self.target, &mut streams, &Vec::from_iter(users))?;
        let mut group = None;
        for stream in &streams {
            group = Some(check_handshake(stream, kind)?);
        }
        Ok((streams, group))
    }
}
