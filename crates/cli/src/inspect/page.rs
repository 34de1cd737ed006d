//! Serves the inspector's page at an address of its own.

use std::net::SocketAddr;

use axum::Router;
use axum::response::Redirect;
use axum::routing::get;
use wingbeat::inspector::hooks::{generate_access, page_url};
use wingbeat::inspector::{Access, Inspector};
use wingbeat::{Config, Endpoint, Running};

use crate::exit::Failure;
use crate::output;
use crate::secret::random_secret;

/// The address of the page without `--page`.
const DEFAULT: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 4040);

/// Serves the page at `listen` and prints its URL. Without `listen`, the page is at [`DEFAULT`], or at a free port if
/// that one is in use. The server runs until the process ends.
pub(super) fn serve(inspector: impl Fn() -> Inspector, listen: Option<SocketAddr>) -> Result<Running, Failure> {
    let random =
        || random_secret().map_err(|error| Failure::input(format!("cannot get random bytes from the system: {error}")));
    let secret = random()?;
    // With an address for other machines, the user has asked for a token that works from there.
    let access = match listen {
        Some(listen) if !listen.ip().is_loopback() => Access::Token(random()?),
        _ => generate_access(),
    };
    let start = |listen: SocketAddr| {
        let config = Config::new().with_listen(listen).with_threads(1).with_secret_key_base(secret.clone());
        // Redirects `/` to the page. The token survives the redirect, because it is in the URL's fragment, which
        // browsers keep.
        let redirect = Router::new().route("/", get(async || Redirect::temporary("/inspector")));
        inspector().with_access(access.clone()).mount(Endpoint::new(config)).start(redirect)
    };
    let running = match listen {
        Some(listen) => start(listen),
        None => start(DEFAULT).or_else(|_| start(SocketAddr::new(DEFAULT.ip(), 0))),
    };
    let place = listen.unwrap_or(DEFAULT);
    let running = running.map_err(|error| Failure::input(format!("cannot serve the page at {place}: {error}")))?;
    let place = format!("http://{}", running.local_addr());
    output::remark(format_args!("inspecting at {}", page_url(&access, &place)));
    Ok(running)
}
