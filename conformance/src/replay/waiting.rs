//! Transcripts that are skipped, each with its reason: the feature is not implemented yet, or Wingbeat behaves better
//! on purpose.

/// The skipped transcripts, each with the reason. A name that begins or ends with `*` matches any text there.
const WAITING: &[(&str, &str)] = &[
    ("longpoll_binary_down_*", "nothing: bytes go down as base64, where Phoenix garbles or loses them"),
    // A mount without server-sent events responds to this path with 404, as `connecting.rs` of the channels crate
    // tests.
    ("http_path_socket_unknown_transport*", "nothing: their unknown path, /socket/sse, serves server-sent events here"),
    // Phoenix closes the socket if an app replies to a join with a value that JSON cannot represent. In Wingbeat such a
    // reply does not compile. The earlier steps of this transcript have their own test (`ch_m7_..` in `wire.rs`).
    ("binary_join_v2", "nothing: a join's reply cannot end the socket here"),
];

/// Why the transcript with this name is skipped; `None` if it is replayed.
pub fn waits_for(name: &str) -> Option<&'static str> {
    WAITING.iter().find(|(pattern, _)| matches(pattern, name)).map(|(_, reason)| *reason)
}

fn matches(pattern: &str, name: &str) -> bool {
    match (pattern.strip_suffix('*'), pattern.strip_prefix('*')) {
        (Some(beginning), _) => name.starts_with(beginning),
        (_, Some(end)) => name.ends_with(end),
        _ => name == pattern,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_matched_whole_or_at_one_end() {
        for (pattern, name, expected) in [
            ("binary_*", "binary_v2", true),
            ("binary_*", "a_binary_v2", false),
            ("*_v1", "echo_v1", true),
            ("*_v1", "echo_v1_long", false),
            ("echo_v1", "echo_v1", true),
            ("echo_v1", "echo_v1_long", false),
        ] {
            assert_eq!(matches(pattern, name), expected, "{pattern} {name}");
        }
    }
}
