//! The meaning of close codes that protocols define themselves (RFC 6455 §7.4.2).

use super::Protocol;

impl Protocol {
    /// The meaning of a close code in this protocol. `None` if the protocol does not define it, leaves it to
    /// applications, or always sends the reason as text, like Centrifugo.
    #[must_use]
    pub const fn close_code(self, code: u16) -> Option<&'static str> {
        match self {
            Self::GraphqlTransportWs => of_graphql(code),
            Self::Pusher => of_pusher(code),
            Self::Gossip => match code {
                4000 => Some("refused"),
                4001 => Some("no heartbeat"),
                _ => None,
            },
            Self::SockJs => match code {
                2010 => Some("another connection still open"),
                3000 => Some("go away"),
                _ => None,
            },
            Self::Phoenix
            | Self::SocketIo
            | Self::SocketIo2
            | Self::GraphqlWs
            | Self::Mqtt
            | Self::Stomp
            | Self::Wamp
            | Self::SignalR
            | Self::JsonRpc
            | Self::Cdp
            | Self::ActionCable
            | Self::Centrifugo
            | Self::Plain(_) => None,
        }
    }
}

const fn of_graphql(code: u16) -> Option<&'static str> {
    Some(match code {
        4400 => "invalid message",
        4401 => "subscribed before the connection was acknowledged",
        4403 => "forbidden",
        4406 => "subprotocol not acceptable",
        4408 => "no connection_init in time",
        4409 => "an operation with this id is running",
        4429 => "more than one connection_init",
        4500 => "internal server error",
        4504 => "no connection_ack in time",
        _ => return None,
    })
}

/// The meaning of Pusher's close codes. Clients do not reconnect after codes up to 4099, reconnect after a delay for
/// codes up to 4199, and reconnect at once for higher codes.
const fn of_pusher(code: u16) -> Option<&'static str> {
    Some(match code {
        4000 => "only over TLS",
        4001 => "no such application",
        4003 => "the application is disabled",
        4004 => "the application has too many connections",
        4005 => "no such path",
        4006 => "the version is malformed",
        4007 => "the version is not supported",
        4008 => "the version is missing",
        4009 => "not authorized",
        4100 => "the server is full",
        4200 => "come back at once",
        4201 => "no pong",
        4202 => "idle for too long",
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cl_in24_codes_mean_something_else_in_each_protocol() {
        let graphql = [4400, 4401, 4403, 4408, 4409, 4429].map(|code| Protocol::GraphqlTransportWs.close_code(code));
        assert!(graphql.iter().all(Option::is_some), "{graphql:?}");
        assert_eq!(Protocol::Pusher.close_code(4001), Some("no such application"));
        assert_eq!(Protocol::Gossip.close_code(4001), Some("no heartbeat"));
        for protocol in Protocol::ALL {
            assert_eq!(protocol.close_code(1000), None, "{protocol}: this is for RFC 6455 to say");
        }
    }
}
