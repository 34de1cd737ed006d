//! Negotiates the parameters of permessage-deflate in the opening handshake, for servers and clients (RFC 7692 §7.1).
//! The same `DeflateParams` are written into the answer and control how the connection compresses: if the two differed,
//! the peer could not inflate the messages.

use alloc::string::{String, ToString};
use core::fmt;
use core::num::NonZeroU8;

use super::DeflateConfig;
use super::deflater::deflater_bytes;
use crate::connection::Role;
use crate::handshake::{Extension, ResponseError};

/// The name of the extension (RFC 7692 §7).
pub const DEFLATE_EXTENSION: &str = "permessage-deflate";

const SERVER_NO_CONTEXT_TAKEOVER: &str = "server_no_context_takeover";
const CLIENT_NO_CONTEXT_TAKEOVER: &str = "client_no_context_takeover";
const SERVER_MAX_WINDOW_BITS: &str = "server_max_window_bits";
const CLIENT_MAX_WINDOW_BITS: &str = "client_max_window_bits";

/// The negotiated parameters of permessage-deflate (RFC 7692 §7.1). A server gets them from [`DeflateConfig::accept`],
/// a client from [`DeflateConfig::check_answer`].
///
/// `Display` writes them as the server's Sec-WebSocket-Extensions header needs them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct DeflateParams {
    server: DeflateWindow,
    client: DeflateWindow,
}

impl DeflateParams {
    /// Returns the size of the server's window in bits, 8 to 15: 15 bits are 32 KiB.
    pub const fn server_window_bits(self) -> u8 {
        self.server.bits()
    }

    /// Returns the size of the client's window in bits, 8 to 15: 15 bits are 32 KiB.
    pub const fn client_window_bits(self) -> u8 {
        self.client.bits()
    }

    /// Returns whether the server may refer to its earlier messages.
    pub const fn has_server_takeover(self) -> bool {
        self.server.has_takeover()
    }

    /// Returns whether the client may refer to its earlier messages.
    pub const fn has_client_takeover(self) -> bool {
        self.client.has_takeover()
    }

    /// Returns the same parameters without context takeover on either side. A server is always allowed to respond with
    /// them (RFC 7692 §7.1.1).
    #[must_use]
    pub const fn without_takeover(self) -> Self {
        Self { server: self.server.without_takeover(), client: self.client.without_takeover() }
    }

    /// Returns the most memory that context takeover can use for one connection in `role`, in bytes. Without context
    /// takeover, this is 0.
    pub const fn takeover_bytes(self, role: Role) -> usize {
        let (own, peer) = self.sides(role);
        let own_bytes = if own.has_takeover() && own.can_deflate() { deflater_bytes(own.bits()) } else { 0 };
        let peer_bytes = if peer.has_takeover() { peer.bytes() } else { 0 };
        own_bytes + peer_bytes
    }

    /// The windows of this side and of the peer.
    pub(crate) const fn sides(self, role: Role) -> (DeflateWindow, DeflateWindow) {
        match role {
            Role::Server => (self.server, self.client),
            Role::Client { .. } => (self.client, self.server),
        }
    }
}

impl fmt::Display for DeflateParams {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(DEFLATE_EXTENSION)?;
        for (side, name) in [(self.server, SERVER_NO_CONTEXT_TAKEOVER), (self.client, CLIENT_NO_CONTEXT_TAKEOVER)] {
            if !side.has_takeover() {
                write!(f, "; {name}")?;
            }
        }
        for (side, name) in [(self.server, SERVER_MAX_WINDOW_BITS), (self.client, CLIENT_MAX_WINDOW_BITS)] {
            if side.is_named() {
                write!(f, "; {name}={}", side.bits())?;
            }
        }
        Ok(())
    }
}

/// The window of one side, packed into one byte to keep connections small.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct DeflateWindow(NonZeroU8);

impl DeflateWindow {
    /// The largest window there is (RFC 7692 §7.1.2).
    const MAX_BITS: u8 = 15;
    const BITS: u8 = 0x0F;
    const TAKEOVER: u8 = 0x10;
    /// This bit is set if the server's answer in the handshake states the window size.
    const NAMED: u8 = 0x20;

    const fn new(bits: u8, has_takeover: bool, is_named: bool) -> Self {
        let takeover = if has_takeover { Self::TAKEOVER } else { 0 };
        let named = if is_named { Self::NAMED } else { 0 };
        Self(NonZeroU8::new(bits | takeover | named).expect("a window has 8 bits or more"))
    }

    pub(crate) const fn bits(self) -> u8 {
        self.0.get() & Self::BITS
    }

    /// The size of the window, in bytes.
    pub(crate) const fn bytes(self) -> usize {
        1 << self.bits()
    }

    pub(crate) const fn has_takeover(self) -> bool {
        self.0.get() & Self::TAKEOVER != 0
    }

    /// Whether this crate can compress with such a window. zlib does not support 8 bits, so a client that must use them
    /// sends uncompressed messages.
    pub(crate) const fn can_deflate(self) -> bool {
        self.bits() >= DeflateConfig::MIN_WINDOW_BITS
    }

    const fn is_named(self) -> bool {
        self.0.get() & Self::NAMED != 0
    }

    const fn without_takeover(self) -> Self {
        Self::new(self.bits(), false, self.is_named())
    }
}

impl fmt::Debug for DeflateWindow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let takeover = if self.has_takeover() { "takeover" } else { "no takeover" };
        write!(f, "Window({} bits, {takeover})", self.bits())
    }
}

/// The parameters of an offer or an answer: each at most once, and with a valid value.
#[derive(Clone, Copy, Debug, Default)]
struct HeaderParameters {
    server_no_takeover: bool,
    client_no_takeover: bool,
    server_bits: Option<u8>,
    /// `client_max_window_bits`. `Some(None)` if the parameter has no value, which is valid in an offer.
    client_bits: Option<Option<u8>>,
}

impl HeaderParameters {
    /// Reads the parameters of `extension`. `None` if a parameter is unknown or repeated, or if a value is missing,
    /// unexpected or out of range (RFC 7692 §7.1).
    fn read(extension: &Extension<'_>) -> Option<Self> {
        let mut read = Self::default();
        for (index, (name, value)) in extension.params.iter().enumerate() {
            if extension.params[..index].iter().any(|(earlier, _)| earlier == name) {
                return None;
            }
            match (*name, value.as_deref()) {
                (SERVER_NO_CONTEXT_TAKEOVER, None) => read.server_no_takeover = true,
                (CLIENT_NO_CONTEXT_TAKEOVER, None) => read.client_no_takeover = true,
                (SERVER_MAX_WINDOW_BITS, Some(bits)) => read.server_bits = Some(window_bits(bits)?),
                (CLIENT_MAX_WINDOW_BITS, None) => read.client_bits = Some(None),
                (CLIENT_MAX_WINDOW_BITS, Some(bits)) => read.client_bits = Some(Some(window_bits(bits)?)),
                _ => return None,
            }
        }
        Some(read)
    }
}

/// Parses a window size in bits: 8 to 15, decimal, without leading zeros (RFC 7692 §7.1.2).
fn window_bits(text: &str) -> Option<u8> {
    match text.as_bytes() {
        [digit @ (b'8' | b'9')] => Some(digit - b'0'),
        [b'1', digit @ b'0'..=b'5'] => Some(10 + digit - b'0'),
        _ => None,
    }
}

/// Whether `answer` is valid for `offer` (RFC 7692 §7.1).
pub(crate) fn may_answer(offer: &Extension<'_>, answer: &Extension<'_>) -> bool {
    let Some(offer) = HeaderParameters::read(offer) else { return false };
    let Some(answer) = HeaderParameters::read(answer) else { return false };
    let server_limit = offer.server_bits.unwrap_or(DeflateWindow::MAX_BITS);
    // An answer must repeat the parameters that the offer asks for (RFC 7692 §7.1.1.1, §7.1.2.1).
    let grants_takeover = !offer.server_no_takeover || answer.server_no_takeover;
    let grants_window = offer.server_bits.is_none() || answer.server_bits.is_some();
    let limits_client = match (offer.client_bits, answer.client_bits) {
        (_, None) => true,
        // An answer may limit the client's window only if the offer has the parameter (RFC 7692 §7.1.2.2).
        (None, Some(_)) => false,
        (Some(limit), Some(bits)) => bits.is_some_and(|bits| bits <= limit.unwrap_or(DeflateWindow::MAX_BITS)),
    };
    grants_takeover && grants_window && answer.server_bits.unwrap_or(0) <= server_limit && limits_client
}

impl DeflateConfig {
    /// Chooses the first acceptable permessage-deflate offer from a client (RFC 7692 §5.1).
    ///
    /// Returns `None` if there is none, in which case the connection opens without compression.
    ///
    /// Offers of other extensions are ignored. An offer is not acceptable if it asks for a server window of 8 bits, or
    /// if this configuration limits the client's window and the client does not support that.
    #[allow(single_use_lifetimes, reason = "an `impl Trait` argument cannot do without the name yet")]
    pub fn accept<'o>(&self, offers: impl IntoIterator<Item = Extension<'o>>) -> Option<DeflateParams> {
        let mut offers = offers.into_iter().filter(|offer| offer.name == DEFLATE_EXTENSION);
        offers.find_map(|offer| self.accept_offer(&offer))
    }

    fn accept_offer(&self, offer: &Extension<'_>) -> Option<DeflateParams> {
        let offer = HeaderParameters::read(offer)?;
        let server_bits = offer.server_bits.unwrap_or(DeflateWindow::MAX_BITS).min(self.server_max_window_bits());
        let client_bits = match offer.client_bits {
            // The answer may limit the client's window only if the offer has the parameter (RFC 7692 §7.1.2.2).
            None if self.client_max_window_bits() < DeflateWindow::MAX_BITS => return None,
            None => DeflateWindow::MAX_BITS,
            Some(limit) => limit.unwrap_or(DeflateWindow::MAX_BITS).min(self.client_max_window_bits()),
        };
        if server_bits < Self::MIN_WINDOW_BITS {
            return None;
        }
        let server_takeover = self.has_server_takeover() && !offer.server_no_takeover;
        let client_takeover = self.has_client_takeover() && !offer.client_no_takeover;
        // The answer must name a limit that the client asked for (RFC 7692 §7.1.2.1).
        let names_server = offer.server_bits.is_some() || server_bits < DeflateWindow::MAX_BITS;
        let names_client = client_bits < DeflateWindow::MAX_BITS;
        Some(DeflateParams {
            server: DeflateWindow::new(server_bits, server_takeover, names_server),
            client: DeflateWindow::new(client_bits, client_takeover, names_client),
        })
    }

    /// Returns a client's offer for the Sec-WebSocket-Extensions header.
    ///
    /// It always allows the server to limit the client's window. Other parameters appear only if they differ from the
    /// defaults of RFC 7692.
    pub fn offer(&self) -> String {
        let mut offer = DEFLATE_EXTENSION.to_string();
        let mut append = |name: &str, bits: Option<u8>| {
            offer.push_str("; ");
            offer.push_str(name);
            if let Some(bits) = bits
                && bits < DeflateWindow::MAX_BITS
            {
                offer.push('=');
                offer.push_str(&bits.to_string());
            }
        };
        if !self.has_server_takeover() {
            append(SERVER_NO_CONTEXT_TAKEOVER, None);
        }
        if !self.has_client_takeover() {
            append(CLIENT_NO_CONTEXT_TAKEOVER, None);
        }
        if self.server_max_window_bits() < DeflateWindow::MAX_BITS {
            append(SERVER_MAX_WINDOW_BITS, Some(self.server_max_window_bits()));
        }
        append(CLIENT_MAX_WINDOW_BITS, Some(self.client_max_window_bits()));
        offer
    }

    /// Checks the server's response to a client's [`offer`](Self::offer).
    ///
    /// # Errors
    ///
    /// Returns [`ResponseError::Deflate`] if a parameter is unknown, repeated, out of range or inconsistent with the
    /// offer. You must then fail the connection (RFC 7692 §5.1, §7.1).
    pub fn check_answer(&self, answer: &Extension<'_>) -> Result<DeflateParams, ResponseError> {
        self.params_of(answer).ok_or(ResponseError::Deflate)
    }

    fn params_of(&self, answer: &Extension<'_>) -> Option<DeflateParams> {
        let answer = HeaderParameters::read(answer)?;
        // The server must repeat the parameters that the offer asks for (RFC 7692 §7.1.1.1, §7.1.2.1).
        let server_limit = self.server_max_window_bits();
        let server_bits = match answer.server_bits {
            None if server_limit < DeflateWindow::MAX_BITS => return None,
            None => DeflateWindow::MAX_BITS,
            Some(bits) if bits > server_limit => return None,
            Some(bits) => bits,
        };
        if !self.has_server_takeover() && !answer.server_no_takeover {
            return None;
        }
        let client_limit = self.client_max_window_bits();
        let client_bits = match answer.client_bits {
            None => client_limit,
            Some(bits) => bits.filter(|&bits| bits <= client_limit)?,
        };
        let client_takeover = self.has_client_takeover() && !answer.client_no_takeover;
        Some(DeflateParams {
            server: DeflateWindow::new(server_bits, !answer.server_no_takeover, answer.server_bits.is_some()),
            client: DeflateWindow::new(client_bits, client_takeover, answer.client_bits.is_some()),
        })
    }
}
