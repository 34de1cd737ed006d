//! A page that stays equal to a PostgreSQL table. Open the address that it prints, and change the table with `psql`.
//!
//!     cargo run -p dashboard -- --postgres postgres://USER:PASSWORD@127.0.0.1/DATABASE
//!
//! It creates the schemas `dashboard` and `wingbeat`. For a second node, run the same command with `PORT=4001`.
//!
//! Start reading at `trigger.sql`, which announces each change, and at `page/orders.js`, which then loads a new
//! snapshot. There is no login: everybody can see all orders.

mod channel;
mod database;
mod snapshots;

use std::process::ExitCode;

use axum::Router;
use axum::http::header;
use axum::routing::get;
use wingbeat::Drain;
use wingbeat::channels::History;
use wingbeat::postgres::Postgres;
use wingbeat::prelude::*;

use channel::Viewer;
use database::Database;
use snapshots::Snapshots;

type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// The files of the page: path, content type, content.
const PAGE: [(&str, &str, &str); 4] = [
    ("/", "text/html", include_str!("page/index.html")),
    ("/dashboard.css", "text/css", include_str!("page/dashboard.css")),
    ("/orders.js", "text/javascript", include_str!("page/orders.js")),
    ("/view.js", "text/javascript", include_str!("page/view.js")),
];

fn router() -> Router {
    let mut router = Router::new();
    for (path, kind, content) in PAGE {
        let policy = "default-src 'self'; img-src data:";
        let headers = [(header::CONTENT_TYPE, kind), (header::CONTENT_SECURITY_POLICY, policy)];
        router = router.route(path, get((headers, content)));
    }
    router
}

#[tokio::main]
async fn main() -> ExitCode {
    wingbeat::log::init();
    let Err(error) = run().await else { return ExitCode::SUCCESS };
    // The text of a database error is only "db error". Its source says what is wrong.
    let first: &dyn std::error::Error = &*error;
    let causes: Vec<_> = std::iter::successors(Some(first), |error| error.source()).map(ToString::to_string).collect();
    eprintln!("cannot start the dashboard: {}", causes.join(": "));
    ExitCode::FAILURE
}

async fn run() -> Result<(), BoxError> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let url = match arguments.as_slice() {
        [option, url] if option == "--postgres" => url,
        [option] if option == "-h" || option == "--help" => {
            println!("Usage: dashboard [OPTIONS]\n\nOptions:\n      --postgres <URL>  The database");
            return Ok(());
        }
        _ => return Err("expected the arguments --postgres URL".into()),
    };
    let database = Database::new(url)?;
    database.migrate().await?;
    let running = Endpoint::new(Config::from_env()?)
        .with_state(Snapshots::start(database))
        .with_adapter(Postgres::connect(url))
        // With a history, the server tells a page when it may have missed a message.
        .with_history("orders", History::new())
        .socket::<Viewer>("/socket")
        .start(router())?;
    let address = running.local_addr();
    let drained = running.drain_at_signal(Drain::default())?;
    println!("listening on http://{address}");
    drained.await;
    Ok(())
}
