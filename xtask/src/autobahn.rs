//! Runs the Autobahn test suite against our echo server and our echo client.

use std::net::{TcpListener, TcpStream};
use std::path::PathBuf;
use std::process::Command;
use std::thread;

use clap::{Args, ValueEnum};

use crate::conformance::{PACKAGE, REFERENCE_APP};
use crate::server::Server;
use crate::tally::Tally;
use crate::workspace::{Failure, Workspace};

/// The cases to run.
#[derive(Args, Clone, Default)]
pub(crate) struct CaseSelection {
    /// Test only this role of Wingbeat. Default: both.
    #[arg(long)]
    role: Option<Role>,
    /// Run every case. Large messages and their compression take minutes.
    #[arg(long, conflicts_with = "cases")]
    all: bool,
    /// Run the cases over TLS.
    #[arg(long, conflicts_with = "url")]
    tls: bool,
    /// Test only the server, with a loop that the axum extractor opens instead of callbacks.
    #[arg(long, conflicts_with_all = ["role", "url"])]
    extractor: bool,
    /// Test the server at this URL (ws://HOST:PORT/PATH) instead of our echo server.
    #[arg(long, conflicts_with = "role")]
    url: Option<String>,
    /// Run only these cases. `*` matches any text.
    cases: Vec<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Role {
    Client,
    Server,
}

/// Framing, control frames, fragments, UTF-8 and closing. Section 9 is left out: it measures performance with large
/// messages.
const SHORT_SECTIONS: &[&str] = &["1.*", "2.*", "3.*", "4.*", "5.*", "6.*", "7.*", "10.*"];

/// Compression, with different parameters and contents.
const DEFLATE_SECTIONS: &[&str] =
    &["12.1", "12.2", "12.3", "12.4", "12.5", "13.1", "13.2", "13.3", "13.4", "13.5", "13.6", "13.7"];

/// The numbers of the cases with messages of up to 16 KiB, within each section about compression. The short set runs
/// all of them only in the first of these sections.
const SMALL_MESSAGES: &[u8] = &[1, 2, 3, 4, 5, 6, 7, 11, 12];

/// The cases that the short set runs in each section about compression but the first: 16 bytes, 1 KiB, and 8 KiB in
/// fragments.
const FEW_MESSAGES: &[u8] = &[1, 4, 11];

/// All sections but 3 to 5. Those send an invalid frame right after a message, and the server may fail the connection
/// (RFC 6455 §7.1.7) before the loop has echoed the message. Autobahn accepts that as NON-STRICT.
const STRICT_FOR_LOOPS: &str = "[!345]*";

fn core_cases() -> impl Iterator<Item = String> {
    SHORT_SECTIONS.iter().map(ToString::to_string)
}

fn deflate_cases() -> impl Iterator<Item = String> {
    DEFLATE_SECTIONS.iter().enumerate().flat_map(|(index, section)| {
        let messages = if index == 0 { SMALL_MESSAGES } else { FEW_MESSAGES };
        messages.iter().map(move |message| format!("{section}.{message}"))
    })
}

/// Runs the short set without compression. A thorough run has every case instead, without and with TLS, and repeats the
/// server's short set through the axum extractor and through the inspector's proxy.
pub(crate) fn core(workspace: &Workspace) -> Result<Tally, Failure> {
    if !workspace.is_thorough {
        return CaseSelection { cases: core_cases().collect(), ..CaseSelection::default() }.run(workspace);
    }
    let mut tally = CaseSelection { all: true, ..CaseSelection::default() }.run(workspace)?;
    tally += CaseSelection { all: true, tls: true, ..CaseSelection::default() }.run(workspace)?;
    tally += CaseSelection { extractor: true, ..CaseSelection::default() }.run(workspace)?;
    let server = Server::start_with(&workspace.build(REFERENCE_APP)?, &["--through-proxy"], workspace.is_verbose)?;
    tally += CaseSelection::of_server(format!("ws://{}/echo", server.address)).run(workspace)?;
    Ok(tally)
}

/// Runs the cases of the short set that use compression. Each has a timeout of a minute or more, so a busy machine does
/// not fail them.
pub(crate) fn deflate(workspace: &Workspace) -> Result<Tally, Failure> {
    CaseSelection { cases: deflate_cases().collect(), ..CaseSelection::default() }.run(workspace)
}

impl CaseSelection {
    fn cases(&self) -> Vec<String> {
        if self.all {
            return Vec::new();
        }
        if !self.cases.is_empty() {
            return self.cases.clone();
        }
        core_cases().chain(deflate_cases()).collect()
    }

    /// Selects the cases for the server at `url`: the short set without compression, and the cases with compressed
    /// messages of up to 1 KiB.
    fn of_server(url: String) -> Self {
        let deflate =
            DEFLATE_SECTIONS.iter().flat_map(|section| (1..=4).map(move |message| format!("{section}.{message}")));
        let cases = core_cases().chain(deflate).collect();
        Self { url: Some(url), cases, ..Self::default() }
    }

    /// Selects all cases without compression, also those with large messages, for the server at `url`.
    pub(crate) fn without_compression(url: String) -> Self {
        let cases = SHORT_SECTIONS.iter().chain(&["9.*"]).map(ToString::to_string).collect();
        Self { url: Some(url), cases, ..Self::default() }
    }

    fn has(&self, role: Role) -> bool {
        match self.role {
            Some(only) => only == role,
            None => role == Role::Server || (self.url.is_none() && !self.extractor),
        }
    }

    /// Tests Wingbeat as server and as client at the same time, because a case spends most of its time waiting. A
    /// failure in one role does not stop the other.
    pub(crate) fn run(&self, workspace: &Workspace) -> Result<Tally, Failure> {
        let outcomes = thread::scope(|scope| {
            let client = scope.spawn(|| self.has(Role::Client).then(|| self.client(workspace)));
            let server = self.has(Role::Server).then(|| self.server(workspace));
            [server, client.join().expect("no panic")]
        });
        let mut tally = Tally::default();
        let mut failed = Vec::new();
        for outcome in outcomes.into_iter().flatten() {
            let (succeeded, output) = outcome?;
            tally += Tally::of_autobahn(&output);
            if !succeeded {
                failed.push(output);
            }
        }
        if failed.is_empty() { Ok(tally) } else { Err(Failure(failed.join("\n"))) }
    }

    /// Builds the program. The full set has thousands of large messages, so it needs an optimised build.
    fn build(&self, workspace: &Workspace, binary: &str) -> Result<PathBuf, Failure> {
        if self.all { workspace.build_published(PACKAGE, binary) } else { workspace.build(binary) }
    }

    fn server(&self, workspace: &Workspace) -> Result<(bool, String), Failure> {
        let run = |url: &str| {
            let mut script = script(workspace, "fuzz-server.sh");
            script.envs(self.extractor.then_some(("STRICT", STRICT_FOR_LOOPS)));
            workspace.try_run(script.arg(url).args(self.cases()))
        };
        if let Some(url) = &self.url {
            return run(url);
        }
        let arguments: &[&str] = if self.tls { &["--tls"] } else { &[] };
        let server = Server::start_with(&self.build(workspace, REFERENCE_APP)?, arguments, workspace.is_verbose)?;
        let path = if self.extractor { "extractor" } else { "echo" };
        run(&format!("{}://{}/{path}", self.scheme(), server.address))
    }

    fn scheme(&self) -> &'static str {
        if self.tls { "wss" } else { "ws" }
    }

    fn client(&self, workspace: &Workspace) -> Result<(bool, String), Failure> {
        let client = self.build(workspace, "autobahn-client")?;
        // Autobahn does not report which port it listens on, so this code reserves a port for it. While an accepted
        // connection is open, Linux does not give that connection's port to a program that asks for a free one.
        // Autobahn can still listen there, with `SO_REUSEADDR`.
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let address = listener.local_addr()?;
        let _held = (TcpStream::connect(address)?, listener.accept()?);
        drop(listener);
        let port = address.port();
        let mut script = script(workspace, "fuzz-client.sh");
        script.env("TLS", if self.tls { "1" } else { "" }).arg(port.to_string()).args(self.cases());
        script.arg("--").arg(client).arg(format!("{}://127.0.0.1:{port}", self.scheme()));
        workspace.try_run(&mut script)
    }
}

fn script(workspace: &Workspace, name: &str) -> Command {
    let mut command = workspace.command(workspace.root.join("conformance/protocols/autobahn").join(name));
    command.env("STRICT", "*").env("FAIL_UNIMPLEMENTED", "1").env("SECTIONS", "1").env("TIMEOUT", "3600");
    command
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_short_set_has_the_small_messages_of_compression() {
        let cases = CaseSelection::default().cases();
        assert_eq!(cases.iter().filter(|case| case.starts_with("12.") || case.starts_with("13.")).count(), 42);
        assert!(DEFLATE_SECTIONS.iter().all(|section| cases.contains(&format!("{section}.11"))));
        assert!(!cases.iter().any(|case| case.starts_with("9.")));
        assert!(CaseSelection { all: true, ..CaseSelection::default() }.cases().is_empty());
    }

    #[test]
    fn a_given_url_tests_only_a_server() {
        let both = CaseSelection::default();
        assert!(both.has(Role::Server) && both.has(Role::Client));
        let named = CaseSelection { url: Some("ws://127.0.0.1:1/".into()), ..CaseSelection::default() };
        assert!(named.has(Role::Server) && !named.has(Role::Client));
        let client = CaseSelection { role: Some(Role::Client), ..CaseSelection::default() };
        assert!(!client.has(Role::Server) && client.has(Role::Client));
    }
}
