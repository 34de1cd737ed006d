//! The known protocols: their names, how to recognise them from the handshake, and which decoder reads their messages.
//!
//! Users write the names in filters such as `protocol:phoenix`, so a name must not change. Each decoder gives a request
//! and its reply the same name ([`Decoded::request`], [`Decoded::reply_to`]), because latencies are measured between
//! them.

mod action_cable;
mod centrifugo;
mod gossip;
mod graphql;
mod json_rpc;
mod mqtt;
mod phoenix;
mod phoenix_history;
mod pusher;
mod signalr;
mod sniff;
mod socket_io;
mod sockjs;
mod stomp;
mod wamp;

use std::fmt;
use std::str::FromStr;

pub(super) use phoenix_history::is_recovery;

use super::raw_message::RawMessage;
use super::{Decoded, Encoding, plain};
use crate::record::{Handshake, Message, Side};

/// A protocol on top of WebSockets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Protocol {
    /// Phoenix channels, in versions 1 and 2. This includes binary messages, MessagePack, and the two kinds of binary
    /// broadcasts that Supabase adds.
    Phoenix,
    /// Socket.IO 5 on Engine.IO 4. Acknowledgements are matched by namespace and id.
    SocketIo,
    /// Versions 3 and 4 of the Socket.IO protocol, on Engine.IO 3, as version 2 of the Socket.IO library uses them.
    /// Binary messages begin with the type of the packet. The inspector recognises this protocol only by the
    /// connection's URL, and otherwise takes it for `SocketIo`.
    SocketIo2,
    /// `graphql-transport-ws`, the protocol of the library `graphql-ws`.
    GraphqlTransportWs,
    /// `graphql-ws`, the protocol of the library `subscriptions-transport-ws`.
    GraphqlWs,
    /// MQTT 3.1, 3.1.1 and 5. Only the first packet of a connection contains the version, so properties of version 5
    /// are guessed. A payload that looks like properties, for example because it begins with a zero, is shown without
    /// that part. If a packet is split over two WebSocket messages, both are shown as incomplete.
    Mqtt,
    /// STOMP 1.0 to 1.2.
    Stomp,
    /// WAMP 2 in JSON, MessagePack or CBOR.
    Wamp,
    /// SignalR, the protocol of ASP.NET Core hubs, in JSON or MessagePack.
    SignalR,
    /// JSON-RPC 2.0, also with the header of language servers.
    JsonRpc,
    /// The Chrome DevTools protocol.
    Cdp,
    /// Action Cable of Rails.
    ActionCable,
    /// SockJS. The content of its frames is decoded as the protocol that it looks like, such as STOMP.
    SockJs,
    /// Centrifugo with JSON, version 4 and later.
    Centrifugo,
    /// Pusher channels, also used by Laravel Reverb and Soketi.
    Pusher,
    /// Gossip, the protocol of the game network Grapevine.
    Gossip,
    /// No protocol, but all messages have this format.
    Plain(Encoding),
}

impl Protocol {
    /// All protocols, except `SocketIo2`, which has the same name as `SocketIo`.
    pub(crate) const ALL: [Self; 20] = [
        Self::Phoenix,
        Self::SocketIo,
        Self::GraphqlTransportWs,
        Self::GraphqlWs,
        Self::Mqtt,
        Self::Stomp,
        Self::Wamp,
        Self::SignalR,
        Self::JsonRpc,
        Self::Cdp,
        Self::ActionCable,
        Self::SockJs,
        Self::Centrifugo,
        Self::Pusher,
        Self::Gossip,
        Self::Plain(Encoding::Json),
        Self::Plain(Encoding::MessagePack),
        Self::Plain(Encoding::Cbor),
        Self::Plain(Encoding::Etf),
        Self::Plain(Encoding::Protobuf),
    ];

    /// The name of the protocol.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Phoenix => "Phoenix",
            Self::SocketIo | Self::SocketIo2 => "Socket.IO",
            Self::GraphqlTransportWs => "graphql-transport-ws",
            Self::GraphqlWs => "graphql-ws",
            Self::Mqtt => "MQTT",
            Self::Stomp => "STOMP",
            Self::Wamp => "WAMP",
            Self::SignalR => "SignalR",
            Self::JsonRpc => "JSON-RPC",
            Self::Cdp => "CDP",
            Self::ActionCable => "Action Cable",
            Self::SockJs => "SockJS",
            Self::Centrifugo => "Centrifugo",
            Self::Pusher => "Pusher",
            Self::Gossip => "Gossip",
            Self::Plain(encoding) => encoding.name(),
        }
    }

    /// The protocol of a connection, from the negotiated subprotocol or the URL. `None` if neither is known.
    #[must_use]
    pub(crate) fn recognise(handshake: &Handshake) -> Option<Self> {
        handshake.subprotocol().and_then(of_subprotocol).or_else(|| of_url(&handshake.url))
    }

    /// Guesses the protocol from a message. Many messages do not reveal it, so keep the first result for the rest of
    /// the connection.
    #[must_use]
    pub(crate) fn sniff(from: Side, message: &Message) -> Option<Self> {
        Self::sniff_raw(RawMessage::new(from, message))
    }

    /// Like [`sniff`](Self::sniff), for a `RawMessage`.
    pub(super) fn sniff_raw(raw: RawMessage<'_>) -> Option<Self> {
        sniff::sniff(raw)
    }

    /// Decodes a message, if it is valid in this protocol.
    pub(super) fn read(self, raw: RawMessage<'_>) -> Option<Decoded> {
        match self {
            Self::Phoenix => phoenix::decode(raw),
            Self::SocketIo => socket_io::decode(raw),
            Self::SocketIo2 => socket_io::decode_older(raw),
            Self::GraphqlTransportWs | Self::GraphqlWs => graphql::decode(self.name(), raw),
            Self::Mqtt => mqtt::decode(raw),
            Self::Stomp => stomp::decode(raw),
            Self::Wamp => wamp::decode(raw),
            Self::SignalR => signalr::decode(raw),
            Self::JsonRpc | Self::Cdp => json_rpc::decode(self.name(), raw),
            Self::ActionCable => action_cable::decode(raw),
            Self::SockJs => sockjs::decode(raw),
            Self::Centrifugo => centrifugo::decode(raw),
            Self::Pusher => pusher::decode(raw),
            Self::Gossip => gossip::decode(raw),
            Self::Plain(encoding) => plain::in_encoding(encoding, raw),
        }
    }

    /// Whether the messages of this protocol can wrap messages of another protocol, as those of SockJS do.
    pub(super) const fn may_hold_others(self) -> bool {
        matches!(self, Self::SockJs)
    }
}

impl fmt::Display for Protocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Other names that users may write for a protocol.
const ALIASES: [(&str, Protocol); 7] = [
    ("socketio2", Protocol::SocketIo2),
    ("engineio", Protocol::SocketIo),
    ("lsp", Protocol::JsonRpc),
    ("devtools", Protocol::Cdp),
    ("reverb", Protocol::Pusher),
    ("grapevine", Protocol::Gossip),
    ("msgpack", Protocol::Plain(Encoding::MessagePack)),
];

impl FromStr for Protocol {
    type Err = UnknownProtocol;

    /// Parses a [`name`](Self::name). Upper case, spaces and punctuation do not matter.
    fn from_str(text: &str) -> Result<Self, UnknownProtocol> {
        let letters = |text: &str| -> String {
            text.chars().filter(char::is_ascii_alphanumeric).map(|letter| letter.to_ascii_lowercase()).collect()
        };
        let wanted = letters(text);
        let by_name = Self::ALL.into_iter().find(|protocol| letters(protocol.name()) == wanted);
        let by_alias = || ALIASES.into_iter().find(|(alias, _)| *alias == wanted).map(|(_, protocol)| protocol);
        by_name.or_else(by_alias).ok_or_else(|| UnknownProtocol(text.to_owned()))
    }
}

/// The name of the protocol is unknown. The error message lists all names.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected one of {known}; got {0:?}", known = Protocol::ALL.map(Protocol::name).join(", "))]
pub struct UnknownProtocol(pub String);

/// The protocol of a subprotocol name. Some names contain a version.
fn of_subprotocol(name: &str) -> Option<Protocol> {
    let name = name.to_ascii_lowercase();
    Some(match name.as_str() {
        "phoenix" => Protocol::Phoenix,
        "graphql-transport-ws" => Protocol::GraphqlTransportWs,
        "graphql-ws" => Protocol::GraphqlWs,
        "centrifuge-json" => Protocol::Centrifugo,
        "centrifuge-protobuf" => Protocol::Plain(Encoding::Protobuf),
        "jsonrpc" | "json-rpc" | "lsp" => Protocol::JsonRpc,
        _ if name.starts_with("mqtt") => Protocol::Mqtt,
        _ if name.ends_with("stomp") => Protocol::Stomp,
        _ if name.starts_with("wamp.2.") => Protocol::Wamp,
        _ if name.starts_with("actioncable-") => Protocol::ActionCable,
        _ => return None,
    })
}

/// The protocol of a URL, from the default paths and queries of its clients.
fn of_url(url: &str) -> Option<Protocol> {
    let (path, query) = url.split_once('?').unwrap_or((url, ""));
    let asks_for = |name: &str| query.split('&').any(|pair| pair.split('=').next() == Some(name));
    let path = path.trim_end_matches('/');
    if asks_for("EIO") {
        let is_older = query.split('&').any(|pair| pair == "EIO=3");
        Some(if is_older { Protocol::SocketIo2 } else { Protocol::SocketIo })
    } else if path.ends_with("/connection/websocket") {
        let is_binary = query.contains("=protobuf");
        Some(if is_binary { Protocol::Plain(Encoding::Protobuf) } else { Protocol::Centrifugo })
    } else if is_sockjs(path) {
        Some(Protocol::SockJs)
    } else if path.ends_with("/websocket") && (asks_for("vsn") || ends_with_one_of(path, &["/socket/", "/live/"])) {
        Some(Protocol::Phoenix)
    } else if path.ends_with("/cable") {
        Some(Protocol::ActionCable)
    } else if path.contains("/devtools/") {
        Some(Protocol::Cdp)
    } else if path.contains("/app/") && asks_for("protocol") {
        Some(Protocol::Pusher)
    } else {
        None
    }
}

fn ends_with_one_of(path: &str, mounts: &[&str]) -> bool {
    path.strip_suffix("websocket").is_some_and(|path| mounts.iter().any(|mount| path.ends_with(mount)))
}

/// Whether this is the path of a SockJS URL: `…/server/session/websocket`, where `server` has three digits.
fn is_sockjs(path: &str) -> bool {
    let mut parts = path.rsplit('/');
    let last = parts.next();
    let _session = parts.next();
    let server = parts.next();
    let is_server = |server: &str| server.len() == 3 && server.bytes().all(|byte| byte.is_ascii_digit());
    last == Some("websocket") && server.is_some_and(is_server)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn handshake(url: &str, subprotocol: Option<&str>) -> Handshake {
        let response = subprotocol.map(|name| ("Sec-WebSocket-Protocol".to_owned(), name.to_owned()));
        Handshake { url: url.to_owned(), response: response.into_iter().collect(), ..Handshake::default() }
    }

    #[test]
    fn cl_in12_a_subprotocol_says_what_is_spoken() {
        for (name, expected) in [
            ("phoenix", Some(Protocol::Phoenix)),
            ("graphql-transport-ws", Some(Protocol::GraphqlTransportWs)),
            ("graphql-ws", Some(Protocol::GraphqlWs)),
            ("mqtt", Some(Protocol::Mqtt)),
            ("mqttv3.1", Some(Protocol::Mqtt)),
            ("v12.stomp", Some(Protocol::Stomp)),
            ("wamp.2.msgpack", Some(Protocol::Wamp)),
            ("actioncable-v1-json", Some(Protocol::ActionCable)),
            ("chat", None),
        ] {
            assert_eq!(Protocol::recognise(&handshake("ws://a/b", Some(name))), expected, "{name}");
        }
        let both = handshake("ws://a/socket/websocket?vsn=2.0.0", Some("mqtt"));
        assert_eq!(Protocol::recognise(&both), Some(Protocol::Mqtt), "what was agreed on comes first");
    }

    #[test]
    fn cl_in12_an_address_says_what_is_spoken() {
        for (url, expected) in [
            ("wss://example.com/socket/websocket?vsn=2.0.0", Some(Protocol::Phoenix)),
            ("wss://example.com/socket/websocket", Some(Protocol::Phoenix)),
            ("wss://x.supabase.co/realtime/v1/websocket?apikey=***&vsn=1.0.0", Some(Protocol::Phoenix)),
            ("ws://a/socket.io/?EIO=4&transport=websocket", Some(Protocol::SocketIo)),
            ("ws://a/socket.io/?EIO=3&transport=websocket", Some(Protocol::SocketIo2)),
            ("ws://a/echo/042/k3j2h1/websocket", Some(Protocol::SockJs)),
            ("ws://a/connection/websocket", Some(Protocol::Centrifugo)),
            ("ws://a/connection/websocket?format=protobuf", Some(Protocol::Plain(Encoding::Protobuf))),
            ("ws://a/cable", Some(Protocol::ActionCable)),
            ("ws://127.0.0.1:9222/devtools/page/5F2A", Some(Protocol::Cdp)),
            ("wss://ws-eu.pusher.com/app/key?protocol=7&client=js", Some(Protocol::Pusher)),
            ("ws://a/websocket", None),
            ("ws://a", None),
            ("", None),
        ] {
            assert_eq!(Protocol::recognise(&handshake(url, None)), expected, "{url}");
        }
    }

    #[test]
    fn cl_in12_a_user_may_say_what_is_spoken() {
        for protocol in Protocol::ALL {
            assert_eq!(protocol.name().parse(), Ok(protocol));
            assert_eq!(protocol.to_string().to_uppercase().parse(), Ok(protocol));
        }
        assert_eq!("socketio".parse(), Ok(Protocol::SocketIo));
        assert_eq!("msgpack".parse(), Ok(Protocol::Plain(Encoding::MessagePack)));
        let error = "gopher".parse::<Protocol>().unwrap_err().to_string();
        assert!(
            error.starts_with("expected one of Phoenix, Socket.IO, ") && error.ends_with(r#"got "gopher""#),
            "{error}"
        );
    }
}
