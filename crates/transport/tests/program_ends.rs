//! A program that ends without a complete drain. Most cases also run with axum's WebSockets, as the judge.

use std::any::Any;
use std::future::pending;
use std::net::SocketAddr;
use std::process::{Command, Stdio};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use axum::Router;
use axum::extract::ws::{self, Message};
use axum::routing::any;
use futures_util::future::{BoxFuture, poll_immediate};
use futures_util::stream::BoxStream;
use futures_util::{FutureExt as _, StreamExt as _};
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{Builder, Runtime};
use tokio::task::spawn_blocking;
use wingbeat_testkit::{PATIENCE, Peer, Program, eventually};
use wingbeat_transport::{Drain, Running, Server, WebSocketUpgrade};

use crate::support::config;

type Input = BoxStream<'static, Result<Message, axum::Error>>;

#[derive(Clone, Copy, Debug)]
enum Library {
    Axum,
    Wingbeat,
}

const LIBRARIES: [Library; 2] = [Library::Axum, Library::Wingbeat];

/// The worker threads of the application's runtime. With 0, it is a current-thread runtime.
const THREADS: [usize; 3] = [0, 1, 2];

fn runtime(threads: usize) -> Runtime {
    match threads {
        0 => Builder::new_current_thread().enable_all().build(),
        _ => Builder::new_multi_thread().worker_threads(threads).enable_all().build(),
    }
    .expect("a runtime")
}

/// Serves `callback` in a task of the current runtime.
async fn serve<F>(
    library: Library,
    callback: impl Fn(Input) -> F + Send + Sync + 'static,
) -> (SocketAddr, Option<Running>)
where
    F: Future<Output = ()> + Send + 'static,
{
    let callback = Arc::new(move |input| callback(input).boxed());
    serve_boxed(library, callback).await
}

async fn serve_boxed(
    library: Library,
    callback: Arc<dyn Fn(Input) -> BoxFuture<'static, ()> + Send + Sync>,
) -> (SocketAddr, Option<Running>) {
    let (app, running) = match library {
        Library::Axum => {
            let open = async move |upgrade: ws::WebSocketUpgrade| upgrade.on_upgrade(move |it| callback(it.boxed()));
            (Router::new().route("/", any(open)), None)
        }
        Library::Wingbeat => {
            let open = async move |upgrade: WebSocketUpgrade| upgrade.on_upgrade_axum(move |it| callback(it.boxed()));
            let (mounted, running) = Server::new(config().with_threads(2)).into_service().expect("workers");
            (mounted.attach(Router::new().route("/", any(open))), Some(running))
        }
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a loopback port");
    let address = listener.local_addr().expect("an address");
    tokio::spawn(axum::serve(listener, app).into_future());
    (address, running)
}

/// What has happened.
#[derive(Clone, Default)]
struct Events(Arc<Mutex<Vec<&'static str>>>);

impl Events {
    fn note(&self, event: &'static str) {
        self.0.lock().push(event);
    }

    fn has(&self, event: &str) -> bool {
        self.0.lock().contains(&event)
    }

    async fn wait_for(&self, event: &'static str) {
        let events = self.clone();
        spawn_blocking(move || eventually(event, || events.has(event))).await.expect(event);
    }

    /// Opens a WebSocket, and waits until its callback has noted "open".
    async fn connect(&self, address: SocketAddr) -> Peer {
        let peer = spawn_blocking(move || Peer::open(address, "/")).await.expect("a WebSocket");
        self.wait_for("open").await;
        peer
    }

    /// The destructor also spawns a task, which panics outside of a runtime.
    fn at_drop(&self, event: &'static str) -> impl Send + use<> {
        let events = self.clone();
        AtDrop(move || {
            tokio::spawn(async {});
            events.note(event);
        })
    }
}

struct AtDrop<F: FnMut()>(F);

impl<F: FnMut()> Drop for AtDrop<F> {
    fn drop(&mut self) {
        self.0();
    }
}

async fn hold(value: impl Send) {
    let _value = value;
    pending::<()>().await;
}

/// Never ends, like a `select!` whose pattern does not match the end of the input.
async fn stuck_loop(mut input: Input, events: Events) {
    let _document = events.at_drop("callback dropped");
    tokio::spawn(hold(events.at_drop("task dropped")));
    events.note("open");
    while let Some(Ok(_)) = input.next().await {}
    events.note("stuck");
    pending::<()>().await;
}

/// Runs `program`, which must end well before the 30 s of a drain.
#[track_caller]
fn run(case: &str, program: impl FnOnce() + Send + 'static) {
    let (sender, ended) = mpsc::channel();
    std::thread::spawn(move || {
        program();
        sender.send(())
    });
    assert_eq!(ended.recv_timeout(PATIENCE / 2), Ok(()), "{case}");
}

/// Runs `program` in a new process, which runs only the current test. Returns its standard output, and nothing in that
/// process itself.
pub(crate) fn in_own_process(variables: &[(&str, &str)], program: impl FnOnce()) -> Option<String> {
    const IS_OWN: &str = "TEST_HAS_ITS_OWN_PROCESS";
    if std::env::var_os(IS_OWN).is_some() {
        program();
        return None;
    }
    let mut command = Command::new(std::env::current_exe().expect("this program"));
    command.args(["--exact", std::thread::current().name().expect("the name of the test"), "--nocapture"]);
    let mut process = Program::start(command.env(IS_OWN, "1").envs(variables.iter().copied()).stdout(Stdio::piped()));
    let output = process.stdout.rest();
    assert!(process.wait().success(), "{output}");
    assert!(output.contains("1 passed"), "{output}");
    Some(output)
}

/// What `main` does with its `Running`.
#[derive(Clone, Copy, Debug)]
enum Keeping {
    Drops,
    InLocal,
    AfterTheRuntime,
    InDroppedFuture,
    InEndlessTask,
    InDroppedDrain,
    InDrainingTask,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Ending {
    Drop,
    Timeout,
    Background,
}

/// Returns what outlives the runtime, as the error of `main`.
async fn main_with_stuck_loop(
    library: Library,
    keeping: Keeping,
    has_client_left: bool,
    events: Events,
) -> Result<(), Box<dyn Any>> {
    let noted = events.clone();
    let (address, running) = serve(library, move |input| stuck_loop(input, noted.clone())).await;
    let mut peer = Some(events.connect(address).await);
    if has_client_left {
        peer = None;
        events.wait_for("stuck").await;
    }
    let Some(running) = running else { return Err(Box::new(peer)) };
    match keeping {
        Keeping::Drops => drop(running),
        Keeping::InLocal => {}
        Keeping::AfterTheRuntime => return Err(Box::new((running, peer))),
        Keeping::InDroppedFuture => _ = poll_immediate(running.drain_at(pending(), Drain::default())).await,
        Keeping::InEndlessTask => drop(tokio::spawn(running.drain_at(pending(), Drain::default()))),
        Keeping::InDroppedDrain => _ = poll_immediate(running.drain_at(async {}, Drain::default())).await,
        Keeping::InDrainingTask => drop(tokio::spawn(running.drain_at(async {}, Drain::default()))),
    }
    tokio::task::yield_now().await;
    Err(Box::new(peer))
}

fn end_with_stuck_loop(library: Library, threads: usize, keeping: Keeping, ending: Ending, has_client_left: bool) {
    let events = Events::default();
    let runtime = runtime(threads);
    let rest = runtime.block_on(main_with_stuck_loop(library, keeping, has_client_left, events.clone()));
    match ending {
        Ending::Drop => drop(runtime),
        Ending::Timeout => runtime.shutdown_timeout(PATIENCE),
        Ending::Background => runtime.shutdown_background(),
    }
    if let Keeping::AfterTheRuntime = keeping {
        drop(rest);
    }
    for event in ["callback dropped", "task dropped"] {
        if ending == Ending::Background && threads > 0 {
            eventually(event, || events.has(event));
        }
        assert!(events.has(event), "{event}");
    }
}

#[test]
fn the_destructors_run_before_the_program_ends() {
    use Keeping::{AfterTheRuntime, Drops, InDrainingTask, InDroppedDrain, InDroppedFuture, InEndlessTask, InLocal};
    let keepings = [Drops, InLocal, AfterTheRuntime, InDroppedFuture, InEndlessTask, InDroppedDrain, InDrainingTask];
    let programs = keepings.map(|keeping| (Library::Wingbeat, keeping));
    for (library, keeping) in [(Library::Axum, Drops)].into_iter().chain(programs) {
        for threads in THREADS {
            for ending in [Ending::Drop, Ending::Timeout, Ending::Background] {
                for has_left in [false, true] {
                    let case = format!("{library:?}, {keeping:?}, {threads} threads, {ending:?}, has left: {has_left}");
                    run(&case, move || end_with_stuck_loop(library, threads, keeping, ending, has_left));
                }
            }
        }
    }
}

/// Runs `program` with each library and each kind of runtime.
fn run_all(program: fn(Library, Runtime, Events)) {
    for library in LIBRARIES {
        for threads in THREADS {
            let case = format!("{library:?}, {threads} threads");
            run(&case, move || program(library, runtime(threads), Events::default()));
        }
    }
}

#[test]
fn a_loop_is_cancelled_and_does_not_run_on_without_the_application() {
    run_all(|library, runtime, events| {
        let noted = events.clone();
        let (address, _) = runtime.block_on(serve(library, move |input| stuck_loop(input, noted.clone())));
        let _peer = runtime.block_on(events.connect(address));
        drop(runtime);
        assert!(events.has("callback dropped"));
        // A thread of axum's runtime may poll the loop while another one has already ended.
        assert!(matches!(library, Library::Axum) || !events.has("stuck"));
    });
}

#[test]
fn a_socket_that_a_callback_has_opened_works_after_the_server_has_ended() {
    run_all(|library, runtime, events| {
        let database = std::net::TcpListener::bind("127.0.0.1:0").expect("a loopback port");
        let address = database.local_addr().expect("an address");
        std::thread::spawn(move || {
            let (stream, _) = database.accept()?;
            std::io::copy(&mut &stream, &mut &stream)
        });
        let pool = Arc::new(Mutex::new(None));
        let (filled, noted) = (pool.clone(), events.clone());
        let callback = move |_| {
            let (pool, events) = (filled.clone(), noted.clone());
            async move {
                let stream = TcpStream::connect(address).await.expect("the database");
                *pool.lock() = Some(stream);
                events.note("open");
            }
        };
        let (address, running) = runtime.block_on(serve(library, callback));
        runtime.block_on(async {
            drop(events.connect(address).await);
            if let Some(running) = running {
                running.drain_at(async {}, Drain::default()).await;
            }
            let mut stream = pool.lock().take().expect("a connection");
            stream.write_u8(7).await.expect("a query");
            assert_eq!(stream.read_u8().await.expect("an answer"), 7);
        });
    });
}

#[cfg(unix)]
#[test]
fn a_child_with_kill_on_drop_is_killed() {
    run_all(|library, runtime, events| {
        let (mut output, pipe) = std::io::pipe().expect("a pipe");
        let pipe = Arc::new(Mutex::new(Some(pipe)));
        let noted = events.clone();
        let callback = move |input| {
            let pipe = pipe.lock().take().expect("one client");
            let child = tokio::process::Command::new("sleep").arg("60").stdout(pipe).kill_on_drop(true).spawn();
            noted.note("open");
            hold((input, child.expect("the program `sleep`")))
        };
        let (address, _) = runtime.block_on(serve(library, callback));
        let _peer = runtime.block_on(events.connect(address));
        drop(runtime);
        assert_eq!(std::io::Read::read(&mut output, &mut [0]).expect("the end of the pipe"), 0);
    });
}

/// The blocking task ends only once a task of the application is gone, like a writer that empties a queue.
fn end_with_blocking_writer(library: Library, threads: usize, last_write: Duration) -> Events {
    let events = Events::default();
    let runtime = runtime(threads);
    let (sender, queue) = mpsc::channel::<()>();
    let queue = Arc::new(Mutex::new(queue));
    let noted = events.clone();
    let callback = move |input| {
        let (queue, events) = (queue.clone(), noted.clone());
        spawn_blocking(move || {
            events.note("open");
            let _ = queue.lock().recv();
            std::thread::sleep(last_write);
            println!("written");
            events.note("written");
        });
        hold(input)
    };
    let (address, _) = runtime.block_on(serve(library, callback));
    let _peer = runtime.block_on(events.connect(address));
    for _ in 0..16 {
        runtime.spawn(hold(sender.clone()));
    }
    drop(sender);
    drop(runtime);
    events
}

#[test]
fn with_one_worker_thread_the_exit_waits_for_a_blocking_task_that_waits_for_the_application() {
    let output =
        in_own_process(&[], || drop(end_with_blocking_writer(Library::Wingbeat, 1, Duration::from_millis(300))));
    if let Some(output) = output {
        assert!(output.contains("written"), "{output}");
    }
}

#[test]
fn the_end_waits_for_a_slow_blocking_task_that_waits_for_the_application() {
    /// Longer than each wait that has a limit.
    const SLOW_WRITE: Duration = Duration::from_secs(4);
    std::thread::scope(|scope| {
        for library in LIBRARIES {
            for threads in [0, 2] {
                let program = move || assert!(end_with_blocking_writer(library, threads, SLOW_WRITE).has("written"));
                scope.spawn(move || run(&format!("{library:?}, {threads} threads"), program));
            }
        }
    });
}

#[test]
fn the_end_waits_for_a_callback_that_blocks_its_thread() {
    for library in LIBRARIES {
        run(&format!("{library:?}"), move || {
            let events = Events::default();
            let runtime = runtime(2);
            let (sender, blocker) = mpsc::channel::<()>();
            runtime.spawn(hold(sender));
            let blocker = Arc::new(Mutex::new(blocker));
            let noted = events.clone();
            let callback = move |input| {
                let document = noted.at_drop("callback dropped");
                noted.note("open");
                let _ = blocker.lock().recv();
                hold((input, document))
            };
            let (address, _) = runtime.block_on(serve(library, callback));
            let _peer = runtime.block_on(events.connect(address));
            drop(runtime);
            assert!(events.has("callback dropped"));
        });
    }
}

#[test]
fn an_endless_blocking_task_does_not_hold_a_shutdown_with_a_timeout() {
    let program = |library, threads| {
        let events = Events::default();
        let runtime = runtime(threads);
        let (_sender, blocker) = mpsc::channel::<()>();
        let blocker = Arc::new(Mutex::new(blocker));
        let noted = events.clone();
        let callback = move |input| {
            let (blocker, events) = (blocker.clone(), noted.clone());
            spawn_blocking(move || {
                events.note("open");
                blocker.lock().recv()
            });
            hold((input, noted.at_drop("callback dropped")))
        };
        let (address, _) = runtime.block_on(serve(library, callback));
        let _peer = runtime.block_on(events.connect(address));
        runtime.shutdown_timeout(Duration::from_millis(10));
        eventually("the callback is dropped", || events.has("callback dropped"));
    };
    for library in LIBRARIES {
        for threads in THREADS {
            run(&format!("{library:?}, {threads} threads"), move || program(library, threads));
        }
    }
}

#[test]
fn the_destructors_run_at_the_exit_if_a_handle_is_never_dropped() {
    static RUNNING: Mutex<Option<Running>> = Mutex::new(None);
    let output = in_own_process(&[], || {
        let events = Events::default();
        let noted = events.clone();
        let callback = move |input| {
            tokio::spawn(hold(AtDrop(|| println!("task dropped"))));
            noted.note("open");
            hold((input, AtDrop(|| println!("callback dropped"))))
        };
        runtime(2).block_on(async {
            let (address, running) = serve(Library::Wingbeat, callback).await;
            *RUNNING.lock() = running;
            std::mem::forget(events.connect(address).await);
        });
    });
    if let Some(output) = output {
        let (_, at_exit) = output.split_once("test result").expect("the end of the test");
        assert!(at_exit.contains("callback dropped"), "{output}");
        assert!(at_exit.contains("task dropped"), "{output}");
    }
}

#[cfg(target_os = "linux")]
#[test]
fn thirteen_tests_with_stuck_loops_leave_no_threads_or_descriptors() {
    in_own_process(&[], || {
        let count = |folder| std::fs::read_dir(folder).expect("a folder of /proc").count();
        let threads = count("/proc/self/task");
        // tokio opens its pipe for signals with the first runtime, and keeps it.
        drop(runtime(0));
        let descriptors = count("/proc/self/fd");
        for test in 0..13 {
            end_with_stuck_loop(Library::Wingbeat, 0, Keeping::InLocal, Ending::Drop, test % 2 == 0);
        }
        eventually("the threads end", || count("/proc/self/task") == threads);
        eventually("the descriptors are closed", || count("/proc/self/fd") == descriptors);
    });
}
