//! Chooses the file in which a server without a broker keeps its state.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use etcetera::BaseStrategy as _;
use ring::digest::{SHA256, digest};
use wingbeat::transport::listen::ListenAddress;

/// Returns the file that `--state` names, or else the default. `None` if the server keeps no state file.
pub(super) fn choose(given: Option<PathBuf>, address: &ListenAddress) -> Option<PathBuf> {
    match given {
        Some(path) if is_off(&path) => None,
        Some(path) => Some(path),
        None => Some(default_directory().join(file_name(address)?)),
    }
}

/// Also accepts the words that YAML and other programs use, because each would otherwise name a file.
fn is_off(path: &Path) -> bool {
    ["off", "false", "no", "0", "none"].into_iter().any(|word| path.as_os_str().eq_ignore_ascii_case(word))
}

fn default_directory() -> PathBuf {
    // systemd sets this to a list of paths.
    let of_service = std::env::var_os("STATE_DIRECTORY").and_then(|paths| std::env::split_paths(&paths).next());
    if let Some(directory) = of_service.filter(|directory| !directory.as_os_str().is_empty()) {
        return directory;
    }
    let base = match etcetera::base_strategy::choose_native_strategy() {
        Ok(system) => system.state_dir().unwrap_or_else(|| system.data_dir()),
        // The user has no home directory.
        Err(_) => "/var/lib".into(),
    };
    base.join("wingbeat")
}

/// The addresses that all stand for this machine share a name, so a change between them loses nothing. Port 0 has no
/// name, because no later server would find the file.
fn file_name(address: &ListenAddress) -> Option<String> {
    match address {
        ListenAddress::Tcp(address) if address.port() == 0 => None,
        ListenAddress::Tcp(address) => {
            let ip = address.ip().to_canonical();
            let port = address.port();
            if ip.is_unspecified() || ip == std::net::Ipv4Addr::LOCALHOST || ip == std::net::Ipv6Addr::LOCALHOST {
                return Some(format!("{port}.db"));
            }
            Some(format!("{}-{port}.db", ip.to_string().replace(':', "_")))
        }
        ListenAddress::Unix(path) => {
            let path = std::path::absolute(path).unwrap_or_else(|_| path.clone());
            let mut name = String::from("unix-");
            for byte in &digest(&SHA256, path.as_os_str().as_encoded_bytes()).as_ref()[..8] {
                let _ = write!(name, "{byte:02x}");
            }
            Some(name + ".db")
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_word_for_off_names_no_file() {
        let address = ListenAddress::Tcp(([127, 0, 0, 1], 4000).into());
        for given in ["off", "OFF", "False", "no", "0", "none"] {
            assert_eq!(choose(Some(given.into()), &address), None, "{given}");
        }
        assert!(choose(Some("./off".into()), &address).is_some());
    }

    #[test]
    fn a_server_finds_its_file_under_each_address_of_this_machine() {
        for (address, expected) in [
            ("127.0.0.1:4000", Some("4000.db")),
            ("0.0.0.0:4000", Some("4000.db")),
            ("[::]:4000", Some("4000.db")),
            ("[::1]:4000", Some("4000.db")),
            ("127.0.0.2:4000", Some("127.0.0.2-4000.db")),
            ("[fd00::7]:443", Some("fd00__7-443.db")),
            ("127.0.0.1:0", None),
        ] {
            assert_eq!(file_name(&ListenAddress::Tcp(address.parse().unwrap())).as_deref(), expected, "{address}");
        }
    }

    #[test]
    #[cfg(unix)]
    fn each_unix_socket_has_a_name_that_never_changes() {
        assert_eq!(
            file_name(&ListenAddress::Unix("/run/wingbeat/http.sock".into())).unwrap(),
            "unix-89bdd2e5e8119e2d.db"
        );
    }
}
