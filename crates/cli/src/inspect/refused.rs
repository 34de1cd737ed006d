//! Tells the user on standard error which requests the proxy refused, and which option allows them. The user would not
//! learn this otherwise, because browsers do not show the proxy's response.

use std::collections::BTreeSet;

use axum::http::uri::Authority;
use parking_lot::Mutex;
use wingbeat::inspector::hooks::Refused;

use crate::console::readable;

/// Maximum number of different warnings about refused requests. Without this limit, a client could fill the terminal by
/// inventing host names.
const MAX_REMARKS: usize = 20;

/// The warnings about refused requests that were already printed. Each warning is printed only once.
#[derive(Default)]
pub(super) struct RefusalRemarks(Mutex<BTreeSet<String>>);

impl RefusalRemarks {
    /// Returns the warning to print about a refused request. `None` if it was returned before, or after `MAX_REMARKS`
    /// different ones.
    pub(super) fn remark(&self, refused: Refused<'_>) -> Option<String> {
        let remark = remark(refused)?;
        let mut known = self.0.lock();
        if known.len() >= MAX_REMARKS {
            return None;
        }
        let is_new = known.insert(remark.clone());
        is_new.then_some(remark)
    }
}

fn remark(refused: Refused<'_>) -> Option<String> {
    Some(match refused {
        Refused::Name(name) => {
            format!("refused a request for the host {}; {} allows it", quoted(name), option(name))
        }
        Refused::Origin(origin) => {
            let host = origin.split_once("://").map_or(origin, |(_, host)| host);
            format!(
                "refused a page from {}, because -H adds headers to its requests; {} allows it",
                quoted(origin),
                option(host)
            )
        }
        _ => return None,
    })
}

fn quoted(text: &str) -> String {
    format!("\"{}\"", readable(text))
}

/// The text `--name HOST` that allows the host `asked`, for the user to copy into a shell. If the host has characters
/// that a shell could interpret, the text keeps the placeholder `HOST`.
fn option(asked: &str) -> String {
    let authority = asked.parse::<Authority>().ok();
    let host = authority.as_ref().map(Authority::host);
    let is_plain =
        |host: &&str| host.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-' | b'_'));
    format!("--name {}", host.filter(is_plain).filter(|host| !host.starts_with('-')).unwrap_or("HOST"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_is_told_once_with_the_option_that_allows_it() {
        let remarks = RefusalRemarks::default();
        let docker = Refused::Name("host.docker.internal:4001");
        let told = remarks.remark(docker).expect("it is new");
        assert!(told.ends_with("; --name host.docker.internal allows it"), "{told}");
        assert_eq!(remarks.remark(docker), None);
        let told = remarks.remark(Refused::Origin("https://app.test:3000")).expect("it is new");
        assert!(told.contains("\"https://app.test:3000\"") && told.ends_with("; --name app.test allows it"), "{told}");
        let told = remarks.remark(Refused::Name("$(date):80")).expect("it is new");
        assert!(told.ends_with("; --name HOST allows it"), "{told}");
        for number in 0..2 * MAX_REMARKS {
            remarks.remark(Refused::Name(&format!("{number}.example")));
        }
        assert_eq!(remarks.remark(Refused::Name("another.example")), None);
    }
}
