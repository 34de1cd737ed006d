//! TLS handshakes on the standalone server, Bun and Nchan. Each is followed by the upgrade and the join.

use std::io::{self, Error};
use std::process::Command;

use wingbeat_testkit::Folder;

use super::servers::{self, Certificate, Contender, Running};
use crate::load::notifications::TlsUsers;
use crate::load::tls::browser::KeyShares;
use crate::suite::Suite;
use crate::suite::costs::{Results, Series};
use crate::suite::server::Placement;

/// The users who connect in one turn.
const CONNECTS: usize = 200;
/// The users who connect before the first round, while Bun compiles its code.
const WARM_UP_CONNECTS: usize = 2_000;

/// The name of each kind of key, and the arguments with which `openssl req` creates one.
const KEYS: [(&str, &[&str]); 2] =
    [("ECDSA", &["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256"]), ("RSA", &["-newkey", "rsa:2048"])];

#[derive(Clone, Copy)]
struct Cell {
    is_resumed: bool,
    shares: KeyShares,
}

const CELLS: [(&str, Cell); 4] = [
    ("full, Chromium", Cell { is_resumed: false, shares: KeyShares::Chromium }),
    ("full, X25519", Cell { is_resumed: false, shares: KeyShares::X25519 }),
    ("resumed, Chromium", Cell { is_resumed: true, shares: KeyShares::Chromium }),
    ("resumed, X25519", Cell { is_resumed: true, shares: KeyShares::X25519 }),
];

pub(in crate::suite) fn run(suite: &Suite, placement: Placement) -> io::Result<()> {
    let mut contenders = servers::builds(suite)?;
    contenders.extend(servers::peers(suite).into_iter().filter(Contender::serves_tls));
    let folder = Folder::new("handshakes");
    let results = Results::begin("handshakes", suite.format);
    for (key, arguments) in KEYS {
        let certificate = create_certificate(&folder, arguments)?;
        for (name, cell) in CELLS {
            let name = format!("{key}, {name}");
            if suite.selects(&name) {
                results.push(&name, "µs", &cell.measure(&contenders, &certificate, suite, placement)?);
            }
        }
    }
    Ok(())
}

fn create_certificate(folder: &Folder, key_arguments: &[&str]) -> io::Result<Certificate> {
    let certificate = Certificate { chain: folder.arg("chain.pem"), key: folder.arg("key.pem") };
    let mut openssl = Command::new("openssl");
    openssl.args(["req", "-x509", "-nodes", "-subj", "/CN=localhost", "-addext", "subjectAltName=DNS:localhost"]);
    openssl.args(key_arguments).args(["-out", &certificate.chain, "-keyout", &certificate.key]);
    let output = openssl.output().map_err(|error| Error::other(format!("cannot run openssl: {error}")))?;
    if !output.status.success() {
        return Err(Error::other(format!("openssl failed: {}", String::from_utf8_lossy(&output.stderr))));
    }
    Ok(certificate)
}

impl Cell {
    /// Measures the microseconds of CPU time for one user. The name of each series includes the server's key exchange,
    /// because only servers with the same one do the same work.
    fn measure(
        self,
        contenders: &[Contender],
        certificate: &Certificate,
        suite: &Suite,
        placement: Placement,
    ) -> io::Result<Vec<Series>> {
        let mut loaded = Vec::new();
        let mut series = Vec::new();
        for contender in contenders {
            let running = contender.start_with_tls(certificate, placement)?;
            let users = self.prepare(contender, &running).map_err(|error| contender.blame(&error))?;
            let group = users.group().and_then(|group| group.as_str()).unwrap_or("unknown");
            series.push(Series::new(&contender.program.with(format!("{}, {group}", contender.program.name), &[])));
            loaded.push((running, users));
        }
        let mut order = Vec::from_iter(0..contenders.len());
        for _ in 0..suite.rounds {
            for &index in &order {
                let (running, users) = &mut loaded[index];
                let cost = running.cost(|| users.connect(CONNECTS).map(|()| CONNECTS));
                series[index].rounds.push(cost.map_err(|error| contenders[index].blame(&error))?.server_us);
                users.disconnect();
                running.wait_until_idle()?;
            }
            order.reverse();
        }
        Ok(series)
    }

    /// Warms the server up.
    fn prepare(self, contender: &Contender, running: &Running) -> io::Result<TlsUsers> {
        let mut users = TlsUsers::new(running.target(), contender.protocol, self.shares);
        if self.is_resumed {
            users.get_tickets()?;
        }
        for _ in 0..WARM_UP_CONNECTS / CONNECTS {
            users.connect(CONNECTS)?;
            users.disconnect();
        }
        running.wait_until_idle()?;
        Ok(users)
    }
}
