//! The types of TLS in a build without the `tls` feature. They have no values, so the code that handles listeners and
//! streams needs no `cfg`, and the compiler removes its branches for TLS.

use std::convert::Infallible;
use std::io::{self, IoSlice};

use crate::budget::ClientCharge;
use crate::system::{ReadOutcome, Socket};

/// Replaces the type in `server/tls.rs`.
#[derive(Clone, Debug)]
pub(crate) struct TlsConfig(Infallible);

impl TlsConfig {
    pub(crate) fn server_config(&self, _offers_http2: bool) -> Self {
        match self.0 {}
    }

    pub(crate) fn report(&self) {
        match self.0 {}
    }
}

/// Replaces the type in `stream/tls.rs`.
pub(crate) struct TlsStream {
    pub(crate) socket: Socket,
    pub(crate) charge: Option<ClientCharge>,
    never: Infallible,
}

impl TlsStream {
    pub(crate) fn accept(_: Socket, config: TlsConfig, _has_preamble: bool) -> io::Result<Self> {
        match config.0 {}
    }

    pub(crate) fn read(&mut self, _: &mut [u8]) -> io::Result<ReadOutcome> {
        match self.never {}
    }

    pub(crate) fn end_preamble(&mut self, _: &[u8]) {
        match self.never {}
    }

    pub(crate) fn has_unsent(&self) -> bool {
        match self.never {}
    }

    pub(crate) fn write(&mut self, _: &[IoSlice<'_>]) -> io::Result<usize> {
        match self.never {}
    }

    pub(crate) fn shutdown_write(&mut self) -> bool {
        match self.never {}
    }
}
