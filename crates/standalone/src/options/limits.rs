//! The options that apply to each connection.

use std::num::NonZeroUsize;
use std::time::Duration;

use clap::Args;
use wingbeat::channels::{DeflateConfig, MountOptions};
use wingbeat_base::setting::{self, format_duration, format_size, unexpected};

use super::{named, values};
use crate::member::MAX_PUSH_BYTES;

/// A push may take half of a member's output queue, as a broadcast of the HTTP API may.
const LARGEST_PUSH_BYTES: usize = 512 << 10;

#[derive(Args, Default, PartialEq)]
pub(super) struct ConnectionOptions {
    /// Maximum number of joined topics per connection [default: 100]
    #[arg(long, value_name = "N", env = "WINGBEAT_MAX_CHANNELS")]
    max_channels: Option<String>,
    /// Maximum size of a client push, from 1KiB to 512KiB [default: 64KiB]
    #[arg(long, value_name = "SIZE", env = "WINGBEAT_MAX_PUSH_SIZE")]
    max_push_size: Option<String>,
    /// Close a WebSocket when its client has been silent for this long [default: 60s]
    #[arg(long, value_name = "TIME", env = "WINGBEAT_IDLE_TIMEOUT")]
    idle_timeout: Option<String>,
    /// Compress WebSocket messages for clients that offer compression
    #[arg(long, env = "WINGBEAT_COMPRESS")]
    compress: bool,
}

impl ConnectionOptions {
    pub(super) fn max_push_bytes(&self) -> Result<usize, String> {
        let Some(text) = &self.max_push_size else { return Ok(MAX_PUSH_BYTES) };
        let bytes = setting::size(text).filter(|bytes| (1 << 10..=LARGEST_PUSH_BYTES).contains(bytes));
        bytes.ok_or_else(|| unexpected("a size from 1KiB to 512KiB", text)).map_err(named("max-push-size"))
    }

    /// Changes `mount`, and adds a line to `rules`.
    pub(super) fn apply(&self, mut mount: MountOptions, rules: &mut Vec<String>) -> Result<MountOptions, String> {
        if let Some(text) = &self.max_channels {
            let most = text.trim().parse::<NonZeroUsize>().map_err(|_| unexpected("a number above 0", text));
            mount.max_channels_per_transport = most.map_err(named("max-channels"))?.get();
        }
        if let Some(text) = &self.idle_timeout {
            mount.timeout = Some(values::duration(text).map_err(named("idle-timeout"))?);
        }
        let max_push_bytes = self.max_push_bytes()?;
        // A small limit for pushes must not refuse a join with a long token.
        mount.max_frame_size = mount.max_frame_size.max(4 * max_push_bytes);
        if self.compress {
            mount = mount.with_compress(DeflateConfig::default());
        }
        rules.push(format!(
            "each connection: {} channels, pushes of {}, idle for {}, compression {}",
            mount.max_channels_per_transport,
            format_size(max_push_bytes),
            format_duration(mount.timeout.unwrap_or(Duration::MAX)),
            if self.compress { "on" } else { "off" },
        ));
        Ok(mount)
    }
}
