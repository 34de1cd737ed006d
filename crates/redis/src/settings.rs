//! Logs a warning if the server's version or settings put the shared log at risk.

use parking_lot::Mutex;
use redis::InfoDict;

use crate::line::PrimaryConnection;

/// The first version with `XTRIM MINID`, which `append.lua` uses.
const MIN_VERSION: [u32; 2] = [6, 2];

/// The warnings about the server that a node has logged. The node does not repeat them when it reconnects.
#[derive(Debug, Default)]
pub(crate) struct ServerWarnings(Mutex<Vec<String>>);

impl ServerWarnings {
    /// Checks the server at the other end of `connection`.
    pub(crate) async fn check(&self, connection: &mut PrimaryConnection, version: &str) {
        // An error is ignored, because the adapter also works for a Redis user that may not run `INFO`.
        let memory = redis::cmd("INFO").arg("memory").query_async(connection).await.ok();
        let warnings: Vec<_> = too_old(version).into_iter().chain(memory.as_ref().and_then(evicts)).collect();
        let mut warned = self.0.lock();
        for warning in warnings.iter().filter(|warning| !warned.contains(warning)) {
            tracing::warn!("{warning}");
        }
        *warned = warnings;
    }
}

/// Whether `version` is older than `least`. Returns `false` for a version that cannot be parsed.
pub(crate) fn is_before(version: &str, least: [u32; 2]) -> bool {
    let mut numbers = version.split('.').map_while(|number| number.parse::<u32>().ok());
    let Some(major) = numbers.next() else { return false };
    let Some(minor) = numbers.next() else { return false };
    [major, minor] < least
}

fn too_old(version: &str) -> Option<String> {
    is_before(version, MIN_VERSION).then(|| {
        format!("expected Redis 6.2 or later, the server has {version}: it cannot trim the shared log; update it")
    })
}

fn evicts(memory: &InfoDict) -> Option<String> {
    let limit: u64 = memory.get("maxmemory")?;
    let policy: String = memory.get("maxmemory_policy")?;
    (limit > 0 && policy != "noeviction").then(|| {
        format!(
            "expected maxmemory-policy noeviction, Redis has {policy}: when its memory is full, histories can lose or \
             repeat messages, and revoked tokens can become valid again; change the policy, or use another server"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_before_6_2_are_too_old() {
        for (version, is_old) in [("6.0.20", true), ("6.2.0", false), ("7.0.15", false), ("10.0.0", false), ("", false)]
        {
            assert_eq!(too_old(version).is_some(), is_old, "{version}");
        }
    }

    #[test]
    fn a_server_evicts_only_with_a_limit_and_a_policy() {
        for (limit, policy, expected) in
            [(1, "allkeys-lru", true), (1, "volatile-ttl", true), (0, "allkeys-lru", false), (1, "noeviction", false)]
        {
            let memory = InfoDict::new(&format!("maxmemory:{limit}\r\nmaxmemory_policy:{policy}\r\n"));
            assert_eq!(evicts(&memory).is_some(), expected, "{limit} {policy}");
        }
    }
}
