//! The server in training, and its settings.

use std::path::Path;
use std::process::Command;

use wingbeat_client::{DialOptions, TlsOptions};
use wingbeat_testkit::Program;

use crate::Error;

pub(crate) const JWT_SECRET: &str = "a secret that signs the tokens of the training";
pub(crate) const API_KEY: &str = "the-key-of-the-training";

/// A rate that the training never reaches. With `off`, the profile would lack the code that checks a rate.
const HIGH_RATE: &str = "500000/s";

/// How the server is deployed.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Setup<'a> {
    /// Without TLS, and with one worker.
    BehindProxy,
    /// With TLS, compression, metrics and two workers.
    Tls,
    /// With two workers and a broker, whose URL begins with `redis:` or `nats:`.
    Node { broker_url: &'a str },
}

/// A running server. Dropping it kills the process.
pub(crate) struct Server {
    program: Program,
}

impl Server {
    pub(crate) fn start(path: &Path, setup: Setup<'_>) -> Self {
        let mut command = Command::new(path);
        // The settings of whoever builds must not change the server, or connect it to a broker.
        command.env_clear();
        if let Some(file) = std::env::var_os("LLVM_PROFILE_FILE") {
            command.env("LLVM_PROFILE_FILE", file);
        }
        command.env("WINGBEAT_JWT_SECRET", JWT_SECRET).env("WINGBEAT_API_KEY", API_KEY);
        command.env("WINGBEAT_API_RATE", HIGH_RATE).env("WINGBEAT_CONNECT_RATE", HIGH_RATE);
        command.args(["serve", "--listen", "127.0.0.1:0", "--public", "news:*"]);
        command.args(["--allow", "inbox:{sub}", "--allow", "status:{sub}", "--history", "inbox:*"]);
        match setup {
            Setup::BehindProxy => command.env("WINGBEAT_THREADS", "1"),
            Setup::Tls => command.env("WINGBEAT_THREADS", "2").args(["--dev-cert", "--compress", "--metrics", "0"]),
            Setup::Node { broker_url } => {
                let option = if broker_url.starts_with("nats:") { "--nats" } else { "--redis" };
                command.env("WINGBEAT_THREADS", "2").args([option, broker_url])
            }
        };
        Self { program: Program::listening(&mut command) }
    }

    /// The scheme, host and port, such as `https://127.0.0.1:4000`.
    pub(crate) fn origin(&self) -> &str {
        &self.program.place
    }

    /// The options with which a client reaches this server.
    pub(crate) fn dial_options(&self) -> DialOptions {
        let tls = TlsOptions::default().danger_accept_any_certificate();
        DialOptions::default().with_tls(tls).with_proxy_from_environment(false)
    }

    pub(crate) fn stop(mut self) -> Result<(), Error> {
        self.program.signal("TERM");
        let status = self.program.wait();
        if status.success() {
            Ok(())
        } else {
            Err(format!("expected an orderly end of the server, got {status}").into())
        }
    }
}
