//! Why a TLS handshake failed: hints for common mistakes, and whether another attempt can help.

use std::io;

use rustls::{AlertDescription, CertificateError, Error, InvalidMessage};

use super::tls::TlsOptionsError;

/// TLS errors whose texts explain how to fix a common mistake. They replace errors of rustls that give no such advice.
#[derive(Debug, thiserror::Error)]
enum Hint {
    #[error("the server does not speak TLS: connect by ws:// instead of wss://, or http:// instead of https://")]
    NoTls,
    /// The server presented a CA certificate as its own. `openssl req -x509` makes such certificates by default.
    #[error(
        "invalid peer certificate: expected the certificate of a server, found that of an authority \
         (CaUsedAsEndEntity): create it with basicConstraints=CA:FALSE, or sign another one with it"
    )]
    AuthorityAsServer,
}

pub(super) fn add_hint(error: io::Error) -> io::Error {
    let hint = match error.get_ref().and_then(|inner| inner.downcast_ref::<Error>()) {
        Some(Error::InvalidMessage(InvalidMessage::InvalidContentType)) => Hint::NoTls,
        // rustls has no variant for webpki's error `CaUsedAsEndEntity`, so search the `Debug` text for it.
        Some(Error::InvalidCertificate(CertificateError::Other(other)))
            if format!("{other:?}").contains("CaUsedAsEndEntity") =>
        {
            Hint::AuthorityAsServer
        }
        _ => return error,
    };
    io::Error::new(error.kind(), hint)
}

/// Whether another handshake can succeed without a change on this side. For example, the server may renew an expired
/// certificate, but an unknown authority stays unknown.
pub(crate) fn is_transient(error: &io::Error) -> bool {
    let Some(inner) = error.get_ref() else { return true };
    match inner.downcast_ref::<Error>() {
        Some(Error::InvalidCertificate(error)) => matches!(
            error,
            CertificateError::Expired
                | CertificateError::ExpiredContext { .. }
                | CertificateError::NotValidYet
                | CertificateError::NotValidYetContext { .. }
        ),
        Some(Error::AlertReceived(alert)) => {
            matches!(alert, AlertDescription::InternalError | AlertDescription::UserCanceled)
        }
        Some(Error::PeerIncompatible(_) | Error::PeerMisbehaved(_) | Error::InvalidMessage(_)) => false,
        Some(_) => true,
        None => !inner.is::<Hint>() && !inner.is::<TlsOptionsError>(),
    }
}

/// Whether the server had a wrong certificate for its name, or none.
pub(crate) fn is_certificate_error(error: &io::Error) -> bool {
    error.get_ref().is_some_and(|inner| {
        matches!(inner.downcast_ref(), Some(Hint::AuthorityAsServer))
            || matches!(
                inner.downcast_ref(),
                Some(Error::InvalidCertificate(_) | Error::AlertReceived(AlertDescription::UnrecognisedName))
            )
    })
}
