//! A notification on its whole way through a server: the event loop, HTTP, the API, the history, and the write to one
//! member.

use std::io::{self, BufReader, Error, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::time::{Duration, Instant};
use std::{fs, thread};

use wingbeat_channels::{ApiOptions, History};
use wingbeat_transport::Turn;

use crate::channels::{Client, PAYLOAD, Server, TIMEOUT, TOPIC, read_until};

const KEY: &str = "the-key-with-which-instructions-are-counted";
/// The numbers of the system calls that wait for epoll: two on x86-64, one on AArch64, and one on both.
const EPOLL_WAITS: [&str; 4] = ["232", "281", "22", "441"];
const CHECK_EVERY: Duration = Duration::from_micros(200);

/// Counts `count` calls of the API on one connection, and receives each message as the only member of its topic.
pub(crate) fn notify(count: usize) -> io::Result<usize> {
    let api = ApiOptions::new().with_key(KEY);
    let server = Server::start_with(|endpoint| endpoint.with_api(api).with_history(TOPIC, History::new()))?;
    let worker = worker_folder(&server)?;
    let mut member = Client::open(server.running.local_addr())?;
    member.ask(&format!(r#"["1","1","{TOPIC}","phx_join",{{"phx_history":{{}}}}]"#), r#""status":"ok"}]"#)?;
    // The event `phx_history` follows the reply.
    member.expect("}]")?;

    let mut backend = BufReader::new(TcpStream::connect(server.running.local_addr())?);
    backend.get_ref().set_read_timeout(Some(TIMEOUT))?;
    let body = format!(r#"{{"topic":"{TOPIC}","event":"notice","payload":{PAYLOAD}}}"#);
    let request = format!(
        "POST /api/broadcast HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {KEY}\r\n\
         Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    // The first quote ends the position in the history. A message without a position has `null` there.
    let end = format!(r#"","{TOPIC}","notice",{PAYLOAD}]"#);
    let mut call = || {
        backend.get_mut().write_all(request.as_bytes())?;
        let response = read_until(&mut backend, "}")?;
        if !response.ends_with(br#"{"sent":1}"#) {
            return Err(Error::other(format!("expected a confirmation, got {}", String::from_utf8_lossy(&response))));
        }
        member.expect(&end)?;
        wait_until_asleep(&worker)
    };
    for _ in 0..count {
        // The first call after a pause makes the worker publish its statistics, so that call is not counted.
        call()?;
        crate::begin_repetition();
        call()?;
        crate::end_repetition();
    }
    Ok(count)
}

/// The folder of the worker's thread in `/proc`.
fn worker_folder(server: &Server) -> io::Result<PathBuf> {
    let workers = server.running.workers();
    let worker = workers.ids().next().ok_or_else(|| Error::other("the server has no worker"))?;
    let (done, folder) = mpsc::channel();
    let job = move |_: &mut Turn| drop(done.send(fs::canonicalize("/proc/thread-self")));
    workers.run(worker, job).map_err(Error::other)?;
    folder.recv_timeout(TIMEOUT).map_err(Error::other)?
}

/// Waits until the worker sleeps in epoll. A request that arrived earlier would save the worker the instructions of
/// going to sleep, so the count would depend on the scheduler.
fn wait_until_asleep(worker: &Path) -> io::Result<()> {
    let begun = Instant::now();
    while begun.elapsed() < TIMEOUT {
        let call = fs::read_to_string(worker.join("syscall"))?;
        if call.split_once(' ').is_some_and(|(number, _)| EPOLL_WAITS.contains(&number)) {
            return Ok(());
        }
        thread::sleep(CHECK_EVERY);
    }
    Err(Error::other("the worker does not go to sleep"))
}
