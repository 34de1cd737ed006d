//! Says in plain words why a handshake has failed, or why a server has sent an alert.

use std::{error, io, iter};

use rustls::{AlertDescription, CertificateError, Error, InconsistentKeys, InvalidMessage};

use super::verifier::RootOutOfDate;

const NO_COMMON_VERSION: &str = "the server has no version of TLS or no cipher in common with this client: enable TLS \
                                 1.3 on it, or TLS 1.2 with ECDHE and AES-GCM";

/// Returns the message of `error`. If TLS is its cause, the probable reason and the remedy come first in plain words.
///
/// Pass the errors of the first read, too: with TLS 1.3, a server refuses a client certificate only after the client
/// has finished its handshake (RFC 8446, §4.4.2.4).
#[must_use]
pub fn explain(error: &(dyn error::Error + 'static)) -> String {
    let message = wingbeat_base::Sentence(error);
    match cause(error).and_then(advice) {
        Some(advice) => format!("{advice} ({message})"),
        None => message.to_string(),
    }
}

/// Returns the error of rustls that has caused `error`, if there is one.
#[must_use]
pub fn cause<'a>(error: &'a (dyn error::Error + 'static)) -> Option<&'a Error> {
    // `io::Error::source` skips the error that it wraps.
    let next = |&cause: &&'a (dyn error::Error + 'static)| match cause.downcast_ref::<io::Error>() {
        Some(error) => error.get_ref().map(|inner| inner as _),
        None => cause.source(),
    };
    iter::successors(Some(error), next).find_map(|cause| cause.downcast_ref())
}

fn advice(error: &Error) -> Option<&'static str> {
    match error {
        Error::InvalidCertificate(error) => about_certificate(error),
        Error::AlertReceived(alert) => about_alert(*alert),
        Error::InconsistentKeys(InconsistentKeys::KeyMismatch) => {
            Some("the client's key does not belong to the first certificate of its chain")
        }
        Error::InvalidMessage(InvalidMessage::InvalidContentType | InvalidMessage::UnknownProtocolVersion) => {
            Some("the server does not answer in TLS: check the port, and whether the server has TLS enabled")
        }
        Error::PeerIncompatible(_) => Some(NO_COMMON_VERSION),
        _ => None,
    }
}

/// RFC 8446, §6.2 defines the alerts, but servers differ in which they choose.
fn about_alert(alert: AlertDescription) -> Option<&'static str> {
    use AlertDescription::{
        AccessDenied, BadCertificate, CertificateExpired, CertificateRequired, CertificateRevoked, CertificateUnknown,
        DecryptError, HandshakeFailure, InsufficientSecurity, InternalError, NoApplicationProtocol, ProtocolVersion,
        UnknownCA, UnrecognisedName, UnsupportedCertificate,
    };

    Some(match alert {
        CertificateRequired => "the server requires a client certificate",
        // Older servers in Go send `BadCertificate` for every fault, even for a missing certificate.
        BadCertificate | CertificateUnknown => {
            "the server requires a client certificate that it trusts, and that is valid now"
        }
        CertificateExpired => {
            "the server says that the client certificate has expired or is not valid yet: renew it, or correct the \
             server's clock"
        }
        // OpenSSL sends `DecryptError` if it trusts another authority with the same name.
        UnknownCA | DecryptError => {
            "the server does not trust the authority of the client certificate: add that authority to the server's CA \
             file, or the intermediate authorities to the certificate's file"
        }
        CertificateRevoked => "the server says that the client certificate is revoked: get a new one",
        UnsupportedCertificate => {
            "the server does not accept this kind of client certificate: its extendedKeyUsage must include clientAuth"
        }
        AccessDenied => "the server's rules deny access to this client, or to its client certificate",
        HandshakeFailure => {
            "the server has refused the handshake: it may require a client certificate, and its key must be RSA with \
             at least 2048 bits, P-256, P-384 or Ed25519"
        }
        ProtocolVersion | InsufficientSecurity => NO_COMMON_VERSION,
        UnrecognisedName => "the server has no certificate for this host: connect by a name that it serves",
        NoApplicationProtocol => "the server speaks another protocol inside TLS: check the port",
        InternalError => "TLS has failed on the server, which may have no certificate for this host: see its log",
        _ => return None,
    })
}

fn about_certificate(error: &CertificateError) -> Option<&'static str> {
    use CertificateError::{
        BadSignature, Expired, ExpiredContext, NotValidForName, NotValidForNameContext, NotValidYet,
        NotValidYetContext, Other, UnknownIssuer,
    };

    // rustls has no variants for some errors of webpki, so only their `Debug` text tells them apart.
    let is = |name: &str| format!("{error:?}").contains(name);
    Some(match error {
        UnknownIssuer | BadSignature => {
            "no trusted authority has signed the server's certificate: give a CA file with that certificate or its \
             authorities"
        }
        NotValidForName | NotValidForNameContext { .. } => {
            "the server's certificate is for another host: connect by a name in it, or add this host to its \
             subjectAltName"
        }
        Expired | ExpiredContext { .. } => {
            "the server's certificate has expired: renew it or its intermediate authority, or correct this machine's \
             clock"
        }
        NotValidYet | NotValidYetContext { .. } => {
            "the server's certificate is not valid yet: check this machine's clock"
        }
        Other(other) if other.0.is::<RootOutOfDate>() => {
            "the root certificate has expired or is not valid yet: put the authority's current certificate into the CA \
             file, or correct this machine's clock"
        }
        Other(_) if is("CaUsedAsEndEntity") => {
            "the server's certificate is marked as an authority: give a CA file with that certificate, or create it \
             with basicConstraints=CA:FALSE"
        }
        Other(_) if is("UnsupportedCertVersion") => {
            "the server's certificate is older than X.509 version 3: give a CA file with that certificate or its direct \
             issuer, or create it with a subjectAltName"
        }
        _ => return None,
    })
}
