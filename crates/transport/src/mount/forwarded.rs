//! Reads the client's address, scheme and host from the header fields of trusted proxies. This file does no IO.
//!
//! Any client can send these fields, so only entries from trusted proxies count. Each proxy appends the address that it
//! got the request from, so the lists are read from the right. The direct peer has written the last entry. Each earlier
//! entry was written by the proxy whose address is the next entry, and counts only if that proxy is trusted.

use std::net::{IpAddr, SocketAddr};

use http::header::{FORWARDED, HOST};
use http::request::Parts;
use http::uri::{Authority, Scheme};
use http::{HeaderMap, HeaderName, HeaderValue, Uri};

use super::network::{Network, any_contains};

/// The headers in which your proxies report the client's address.
///
/// The server ignores the other kind, because a proxy that doesn't know those headers passes on whatever the client
/// sends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum ForwardedFields {
    /// `X-Forwarded-For`, `X-Forwarded-Proto` and `X-Forwarded-Host`.
    #[default]
    XForwarded,
    /// `Forwarded` (RFC 7239).
    Rfc7239,
}

/// Which proxies are trusted, and which fields they write.
#[derive(Clone, Debug, Default)]
pub(crate) struct TrustedProxies {
    pub(crate) networks: Vec<Network>,
    pub(crate) fields: ForwardedFields,
}

const FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
const FORWARDED_PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");
const FORWARDED_HOST: HeaderName = HeaderName::from_static("x-forwarded-host");

/// The maximum number of entries that are read from `X-Forwarded-For` or `Forwarded`, counted from the right.
const MAX_HOPS: usize = 32;

/// The client's address, scheme and host, as the trusted proxies report them.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct ForwardedClient {
    pub(crate) client: Option<SocketAddr>,
    proto: Option<String>,
    host: Option<String>,
}

impl TrustedProxies {
    /// Whether the peer is trusted. A peer without an address came through a Unix socket, and is trusted: the file's
    /// permissions decide who may connect.
    pub(crate) fn includes(&self, peer: Option<SocketAddr>) -> bool {
        peer.is_none_or(|peer| any_contains(&self.networks, peer.ip()))
    }

    /// Returns what the header fields report, which is nothing unless the peer is trusted.
    pub(crate) fn read(&self, headers: &HeaderMap, peer: Option<SocketAddr>) -> ForwardedClient {
        if !self.includes(peer) {
            return ForwardedClient::default();
        }
        match self.fields {
            ForwardedFields::XForwarded => self.walk_x_forwarded(headers),
            ForwardedFields::Rfc7239 => self.walk_forwarded(headers),
        }
    }

    /// If the peer is trusted, replaces the address, the scheme and `Host` by the values in the header fields.
    pub(crate) fn apply(&self, head: &mut Parts, peer: &mut Option<SocketAddr>, scheme: &mut Scheme) {
        let forwarded = self.read(&head.headers, *peer);
        if let Some(client) = forwarded.client {
            *peer = Some(client);
        }
        match forwarded.proto.as_deref().map(str::to_ascii_lowercase).as_deref() {
            Some("https" | "wss") => *scheme = Scheme::HTTPS,
            Some("http" | "ws") => *scheme = Scheme::HTTP,
            _ => {}
        }
        if let Some(host) = forwarded.host.and_then(|host| host.parse::<Authority>().ok()) {
            set_host(head, host);
        }
    }

    fn walk_x_forwarded(&self, headers: &HeaderMap) -> ForwardedClient {
        let mut forwarded = ForwardedClient::default();
        let mut hops = 0;
        for entry in items(headers, &FORWARDED_FOR, split_plainly).into_iter().rev().take(MAX_HOPS) {
            // If an entry is not an address, the entries to its left do not count.
            let Some(client) = parse_node(&entry) else { break };
            hops += 1;
            forwarded.client = Some(client);
            if !any_contains(&self.networks, client.ip()) {
                break;
            }
        }
        // If every proxy appends a scheme and a host, take the entries of the proxy that has appended the client's
        // address. If a list is too short for that, take its first entry.
        let nth_last = |name: &HeaderName| {
            let entries = items(headers, name, split_plainly);
            entries.get(entries.len().saturating_sub(hops.max(1))).cloned()
        };
        forwarded.proto = nth_last(&FORWARDED_PROTO);
        forwarded.host = nth_last(&FORWARDED_HOST);
        forwarded
    }

    fn walk_forwarded(&self, headers: &HeaderMap) -> ForwardedClient {
        let mut forwarded = ForwardedClient::default();
        let elements = items(headers, &FORWARDED, |text| split_outside_quotes(text, ','));
        for element in elements.into_iter().rev().take(MAX_HOPS) {
            let client = parameter(&element, "for").and_then(parse_node);
            if let Some(proto) = parameter(&element, "proto") {
                forwarded.proto = Some(proto.to_owned());
            }
            if let Some(host) = parameter(&element, "host") {
                forwarded.host = Some(host.to_owned());
            }
            let Some(client) = client else { break };
            forwarded.client = Some(client);
            if !any_contains(&self.networks, client.ip()) {
                break;
            }
        }
        forwarded
    }
}

/// The value of the parameter `wanted` in one element of `Forwarded`, such as `for=192.0.2.7;proto=https`.
fn parameter<'e>(element: &'e str, wanted: &str) -> Option<&'e str> {
    let mut found = split_outside_quotes(element, ';')
        .into_iter()
        .filter_map(|pair| pair.split_once('='))
        .filter(|(name, _)| name.trim_ascii().eq_ignore_ascii_case(wanted));
    let (_, value) = found.next()?;
    // A parameter must not occur twice (RFC 7239 §4).
    if found.next().is_some() {
        return None;
    }

    let value = value.trim_ascii();
    let unquoted = value.strip_prefix('"').and_then(|value| value.strip_suffix('"')).unwrap_or(value);
    if unquoted.contains(['"', '\\']) { None } else { Some(unquoted) }
}

/// Sets the `Host` field, and the host in the request target if there is one, as over HTTP/2.
fn set_host(head: &mut Parts, host: Authority) {
    if let Ok(value) = HeaderValue::from_str(host.as_str()) {
        head.headers.insert(HOST, value);
    }
    if head.uri.authority().is_some() {
        let mut target = std::mem::take(&mut head.uri).into_parts();
        target.authority = Some(host);
        head.uri = Uri::from_parts(target).unwrap_or_default();
    }
}

/// The entry that stands for a header field that cannot be parsed. It is not an address, so the entries to its left do
/// not count.
const UNREADABLE: &str = "?";

/// The items of a list, from all fields with this name, in order. A byte that is not UTF-8 invalidates only its own
/// item. Otherwise a client could send such a byte to hide the address that the proxy appends.
fn items(headers: &HeaderMap, name: &HeaderName, split: impl Fn(&str) -> Vec<&str>) -> Vec<String> {
    let fields: Vec<_> = headers.get_all(name).iter().map(|field| String::from_utf8_lossy(field.as_bytes())).collect();
    let items = fields.iter().flat_map(|field| split(field));
    items.map(str::trim_ascii).filter(|item| !item.is_empty()).map(str::to_owned).collect()
}

fn split_plainly(text: &str) -> Vec<&str> {
    text.split(',').collect()
}

/// Splits at each `separator` outside quotes. If a quote is not closed, the whole field counts as unreadable: a client
/// may have opened the quote to hide what the proxies append.
fn split_outside_quotes(text: &str, separator: char) -> Vec<&str> {
    let mut is_quoted = false;
    let mut is_escaped = false;
    let pieces = text
        .split(|char| {
            match char {
                _ if is_escaped => is_escaped = false,
                '\\' if is_quoted => is_escaped = true,
                '"' => is_quoted = !is_quoted,
                _ => {}
            }
            char == separator && !is_quoted
        })
        .collect();
    if is_quoted { vec![UNREADABLE] } else { pieces }
}

/// An address, with or without a port: `192.0.2.7`, `192.0.2.7:80`, `2001:db8::7`, `[2001:db8::7]`, `[2001:db8::7]:80`.
fn parse_node(text: &str) -> Option<SocketAddr> {
    if let Ok(address) = text.parse::<SocketAddr>() {
        return Some(address);
    }
    let bare = text.strip_prefix('[').and_then(|text| text.strip_suffix(']')).unwrap_or(text);
    bare.parse::<IpAddr>().ok().map(|address| SocketAddr::new(address, 0))
}

#[cfg(test)]
mod tests;
