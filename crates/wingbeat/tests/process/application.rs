//! An application whose callbacks wait, and the process that runs it. Each test starts its own program again, and runs
//! the application there instead of the test.

use std::net::SocketAddr;
use std::process::{Command, Stdio};
use std::time::Duration;

use axum::extract::State;
use axum::routing::get;
use tokio::time::sleep;
use wingbeat::Drain;
use wingbeat::channels::LongPollOptions;
use wingbeat::channels::presence::{PresenceDiff, Presences, Tracker};
use wingbeat::prelude::*;
use wingbeat_testkit::{Program, is_slow_turn};

/// The idle timeout at `/short`, and the timeout of the channel `quiet`. It runs on the real clock, so it must be
/// longer than a busy machine delays a test between two messages.
pub(super) const SHORT: Duration = Duration::from_secs(4);

const IS_SERVER: &str = "TEST_RUNS_THE_APPLICATION";

struct User;

impl Socket for User {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Writer>("room:*");
        routes.channel::<Quiet>("quiet");
    }

    async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self)
    }
}

async fn write(row: &str, ms: u64) {
    sleep(Duration::from_millis(ms)).await;
    eprintln!("wrote {row}");
}

struct Writer;

impl Channel for Writer {
    type Socket = User;
    type In = RawEvent;

    async fn join(topic: &Topic, _: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        cx.track(topic.subtopic(), json!({})).map_err(Refusal::reason)?;
        Ok(Self.into())
    }

    /// Writes only after the last connection has closed, which is the worst case for a drain.
    async fn handle_in(&mut self, RawEvent { event, .. }: RawEvent, cx: &mut Context<Self>) -> Outcome {
        if event == "hang" {
            std::future::pending::<()>().await;
        }
        if event == "block" {
            eprintln!("a callback blocks");
            std::thread::sleep(Duration::from_hours(1));
        }
        cx.endpoint().workers().expect("they run").closed().await;
        write(&event, 500).await;
        cx.broadcast("written", json!({}));
        Outcome::NoReply
    }

    async fn terminate(&mut self, _: Reason, cx: &mut Context<Self>) {
        write("terminate", 50).await;
        cx.endpoint().spawn(write("task", 50));
    }
}

struct Leaves;

impl Tracker for Leaves {
    async fn handle_diff(&mut self, diff: &PresenceDiff, _: &Presences) {
        for _ in diff.leaves().iter() {
            tokio::task::yield_now().await;
            eprintln!("wrote leave");
        }
    }
}

struct Quiet;

impl Channel for Quiet {
    type Socket = User;
    type In = RawEvent;

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Self.into())
    }

    async fn handle_in(&mut self, _: RawEvent, cx: &mut Context<Self>) -> Outcome {
        cx.set_timeout(SHORT);
        Outcome::ok(json!({}))
    }

    async fn handle_timeout(&mut self, _: &mut Context<Self>) -> Outcome {
        Outcome::stop(Reason::Normal)
    }
}

/// How the application runs.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Setup {
    Alone,
    InAxum,
    /// The same as `Alone`, with this limit for open files.
    Files(u64),
}

#[tokio::main(flavor = "multi_thread", worker_threads = 2)]
async fn serve(setup: Setup) -> Result<(), Box<dyn std::error::Error>> {
    wingbeat::log::init();
    match setup {
        Setup::Files(limit) => rlimit::Resource::NOFILE.set(limit, limit)?,
        _ => {
            // The usual soft limit is too low for the tests.
            rlimit::Resource::NOFILE.set(256, rlimit::Resource::NOFILE.get_hard()?)?;
            wingbeat::transport::listen::raise_open_files_limit()?;
        }
    }
    let config = Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(4);
    let polling = LongPollOptions::new().with_window(SHORT * 2 / 3);
    let endpoint = Endpoint::new(config.with_secret_key_base("a secret of more than twenty bytes"))
        // No idle timeout: the test's clients send no further heartbeats, and a busy machine can take a minute to
        // connect a thousand of them.
        .socket_with::<User>("/socket", MountOptions::new().with_timeout(None))
        .socket_with::<User>("/short", MountOptions::new().with_timeout(Some(SHORT)).with_longpoll(polling))
        .with_tracker("room:*", Leaves);
    let open_files = async || (0..4).for_each(|_| drop(std::fs::File::open("/").expect("a descriptor is left")));
    let save = async |State(endpoint): State<EndpointHandle>| {
        eprintln!("a request waits");
        endpoint.workers().expect("they run").closed().await;
        write("request", 2_000).await;
        endpoint.spawn(write("after the request", 200));
    };
    let app =
        axum::Router::new().route("/ready", get(open_files)).route("/save", get(save)).with_state(endpoint.handle());
    if setup != Setup::InAxum {
        return Ok(endpoint.serve_until_signal(app).await?);
    }
    let (app, running) = endpoint.attach(app)?;
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?;
    let drained = running.with_axum(axum::serve(listener, app)).drain_at_signal(Drain::default())?;
    eprintln!("listening address={address}");
    drained.await;
    Ok(())
}

/// The process of the application. Dropping it kills the process.
pub(super) struct Server {
    program: Program,
    pub(super) address: SocketAddr,
}

impl Server {
    /// Starts the application in a new process, which runs the current test again. Call this first in a test: in the
    /// new process, this function runs the server and does not return.
    pub(super) fn start(setup: Setup) -> Self {
        if std::env::var_os(IS_SERVER).is_some() {
            serve(setup).expect("the application runs");
            std::process::exit(0);
        }
        wingbeat::transport::listen::raise_open_files_limit().expect("the limit may be raised");
        let test = std::thread::current().name().expect("the thread has the name of its test").to_owned();
        let mut command = Command::new(std::env::current_exe().expect("this program"));
        command.args(["--exact", &test, "--nocapture"]).env(IS_SERVER, "1").env("RUST_LOG", "info");
        let program = Program::start(command.stdout(Stdio::null()).stderr(Stdio::piped()));
        let mut server = Self { program, address: ([127, 0, 0, 1], 0).into() };
        let listening = server.wait_for("listening address=");
        server.address = listening.rsplit('=').next().and_then(|text| text.parse().ok()).expect(&listening);
        server
    }

    pub(super) fn signal(&self, name: &str) {
        self.program.signal(name);
    }

    /// Skips the log up to a line with `text`, and returns that line.
    pub(super) fn wait_for(&mut self, text: &str) -> String {
        self.program.stderr.up_to(text).lines().last().expect("a line").to_owned()
    }

    /// Waits until the process has ended without an error, and returns the rest of its log without slow turns.
    pub(super) fn into_log(mut self) -> Vec<String> {
        let log: Vec<_> = self.program.stderr.by_ref().filter(|line| !is_slow_turn(line)).collect();
        assert!(self.program.wait().success(), "{log:#?}");
        log
    }
}
