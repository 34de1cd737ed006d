//! Says in plain words why a handshake has failed.

use std::{error, io, iter};

use rustls::{AlertDescription, CertificateError, Error, InconsistentKeys};

use crate::verifier::RootOutOfDate;

/// Returns the message of `error`. If a certificate is its cause, the cause and the remedy come first in plain words.
#[must_use]
pub fn explain(error: &(dyn error::Error + 'static)) -> String {
    let cause = iter::successors(Some(error), |&cause| cause.source()).find_map(|cause| {
        // `io::Error::source` skips the error that it wraps.
        cause.downcast_ref::<Error>().or_else(|| cause.downcast_ref::<io::Error>()?.get_ref()?.downcast_ref())
    });
    let message = wingbeat_base::Sentence(error);
    match cause.and_then(advice) {
        Some(advice) => format!("{advice} ({message})"),
        None => message.to_string(),
    }
}

fn advice(error: &Error) -> Option<&'static str> {
    use AlertDescription::{BadCertificate, CertificateExpired, CertificateRequired, HandshakeFailure, UnknownCA};

    Some(match error {
        Error::InvalidCertificate(error) => return about_certificate(error),
        Error::InconsistentKeys(InconsistentKeys::KeyMismatch) => {
            "the client's key does not belong to the first certificate of its chain"
        }
        Error::AlertReceived(CertificateRequired) => "the server requires a client certificate",
        Error::AlertReceived(BadCertificate | CertificateExpired | UnknownCA) => {
            "the server requires a client certificate that it trusts, and that is valid now"
        }
        Error::AlertReceived(HandshakeFailure) => {
            "the server has refused the handshake: it may require a client certificate, and its key must be RSA with \
             at least 2048 bits, P-256, P-384 or Ed25519"
        }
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
