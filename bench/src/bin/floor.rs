//! The floor as a program: an epoll server that checks nothing. Messages to `/pub` go to all clients on `/sub`; every
//! other path echoes. The suite reads the address from the first line of output.

use std::io;
use std::net::SocketAddr;

use clap::Parser;
use wingbeat_bench::floor::{Floor, Notifier};

/// Echo and fan-out on raw epoll.
#[derive(Parser)]
struct Arguments {
    /// The address to listen on; port 0 selects a free port.
    #[arg(long, default_value = "127.0.0.1:0")]
    listen: SocketAddr,
    /// Threads, each with its own listener.
    #[arg(long, env = "WINGBEAT_THREADS", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..))]
    threads: u16,
    /// Serves the benchmark of notifications instead, on one thread.
    #[arg(long)]
    notifications: bool,
}

fn main() -> io::Result<()> {
    let arguments = Arguments::parse();
    if arguments.notifications {
        let notifier = Notifier::bind(arguments.listen)?;
        println!("listening on {}", notifier.local_addr());
        return notifier.run();
    }
    let floor = Floor::bind(arguments.listen, usize::from(arguments.threads))?;
    println!("listening on {}", floor.local_addr());
    floor.run()
}
