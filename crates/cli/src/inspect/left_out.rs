//! Replaces the module `inspect` in a build without the feature `inspector`.

use std::ffi::OsString;
use std::process::ExitCode;

use clap::Args;
use wingbeat::Endpoint;

use crate::exit::Failure;
use crate::features;

/// The command `inspect` in a build without the inspector. It accepts any arguments, so that the user gets an error
/// about the missing feature and not about an unknown argument.
#[derive(Args, Debug)]
#[command(disable_help_flag = true)]
pub(crate) struct Inspect {
    #[arg(hide = true, allow_hyphen_values = true)]
    arguments: Vec<OsString>,
}

impl Inspect {
    pub(crate) fn run(self) -> Result<ExitCode, Box<dyn std::error::Error>> {
        Err(features::missing("the command inspect", "inspector").into())
    }
}

/// No value of this type can exist, because [`access`] always fails in this build.
#[derive(Clone, Debug)]
pub(crate) enum Access {}

pub(crate) fn access(_token: &str) -> Result<Access, Failure> {
    Err(features::missing("--inspect", "inspector"))
}

pub(crate) fn mount(_: Endpoint, access: &Access, _title: &str) -> Endpoint {
    match *access {}
}

pub(crate) fn address(_place: &str, access: &Access, _is_secret: bool) -> String {
    match *access {}
}
