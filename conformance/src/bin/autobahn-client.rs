//! Runs our clients against an Autobahn fuzzing server.

use std::error::Error;
use std::fmt::Display;

use clap::Parser;
use wingbeat_client::OwnedMessage;
use wingbeat_conformance::echo_client::{echo, echo_back};

/// Runs every case of the fuzzing server with both clients, and makes it write its reports. The clients run in
/// parallel, because most of a case is waiting.
#[derive(Parser)]
struct Arguments {
    /// The URL of the fuzzing server: ws://HOST:PORT or wss://HOST:PORT.
    url: String,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let Arguments { url } = Arguments::parse();
    let count = case_count(&url).await?;
    let case = |case: u32, agent| format!("{url}/runCase?case={case}&agent={agent}");
    let websocket = async {
        for number in 1..=count {
            print_failure(number, echo(&case(number, "websocket")).await);
        }
    };
    let callback = async {
        for number in 1..=count {
            print_failure(number, echo_back(&case(number, "callback")).await);
        }
    };
    tokio::join!(websocket, callback);
    echo(&format!("{url}/updateReports?agent=websocket")).await.map_err(|reason| reason.to_string())?;
    Ok(())
}

/// Prints the error of a failed case. The error does not stop the other cases, and Autobahn's reports decide whether
/// the case has passed.
fn print_failure<T, E: Display>(case: u32, outcome: Result<T, E>) {
    if let Err(error) = outcome {
        eprintln!("case {case}: {error}");
    }
}

async fn case_count(url: &str) -> Result<u32, Box<dyn Error>> {
    let said = echo(&format!("{url}/getCaseCount")).await.map_err(|reason| reason.to_string())?;
    match &said {
        Some(OwnedMessage::Text(count)) => Ok(count.parse()?),
        _ => Err(format!("{said:?} is not a number of cases").into()),
    }
}
