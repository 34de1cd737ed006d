//! Why a TLS handshake failed: a hint for a wrong scheme, and whether another attempt can help.

use std::io;

use rustls::{AlertDescription, CertificateError, Error, InvalidMessage};

use super::tls::TlsOptionsError;

/// Replaces the error of rustls for a server that answers in plain text.
#[derive(Debug, thiserror::Error)]
#[error("the server does not speak TLS: connect by ws:// instead of wss://, or http:// instead of https://")]
struct NoTls;

pub(super) fn add_hint(error: io::Error) -> io::Error {
    match error.get_ref().and_then(|inner| inner.downcast_ref::<Error>()) {
        Some(Error::InvalidMessage(InvalidMessage::InvalidContentType)) => io::Error::new(error.kind(), NoTls),
        _ => error,
    }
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
        None => !inner.is::<NoTls>() && !inner.is::<TlsOptionsError>(),
    }
}
