//! Items whose features are off. `missing.stderr` has the compiler's errors, each of which names the feature.

use wingbeat::Msgpack;
use wingbeat::jwt::Jwks;
use wingbeat::token::Tokens;
use wingbeat::transport::listen::TlsConfig;
use wingbeat::transport::service::Http2Config;

fn use_items(_: Msgpack, _: Jwks, _: TlsConfig, _: Http2Config, _: wingbeat::transport::TlsConfig) {}

fn use_methods(tokens: &Tokens) {
    let _ = tokens.encrypt("invitation", "ann@example.com");
    let _ = tokens.decrypt::<String>("invitation", "XCP.");
}

fn main() {}
