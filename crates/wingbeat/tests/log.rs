//! Tests what `wingbeat::log::init` writes. A process has only one log, so each test starts this program again, which
//! then runs one of the ignored functions.

#[path = "log/clients.rs"]
mod clients;
#[path = "log/naming.rs"]
mod naming;
#[path = "log/workers.rs"]
mod workers;

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Output, Stdio};

use serde_json::Value;
use wingbeat::transport::{Config, Server, not_found};

/// The number of lines in a flood. With 1 KB each, they fit neither into the log's queue nor into a pipe.
const FLOOD_LINES: usize = 10_000;

/// Logs one line of each level.
fn log() {
    tracing::debug!("a detail");
    tracing::info!("a fact");
    tracing::warn!("a warning");
    tracing::error!(target: "async_nats::connector", "an attempt");
}

#[test]
#[ignore = "the other tests start it"]
fn program() {
    wingbeat::log::init();
    log();
}

#[test]
#[ignore = "the other tests start it"]
fn program_with_a_log_of_its_own() {
    tracing_subscriber::fmt().with_writer(std::io::stderr).with_ansi(false).with_level(false).init();
    wingbeat::log::init();
    wingbeat::log::init();
    log();
}

#[test]
#[ignore = "the other tests start it"]
fn program_that_exits() {
    wingbeat::log::init();
    (0..1000).for_each(|number| tracing::error!(number));
    std::process::exit(0);
}

/// Logs more than the queue holds, catches a panic, prints `survived`, and ends when its standard input is closed.
#[test]
#[ignore = "the other tests start it"]
fn program_that_floods() {
    wingbeat::log::init();
    let padding = "x".repeat(1000);
    (0..FLOOD_LINES).for_each(|_| tracing::info!(%padding));
    std::panic::catch_unwind(|| panic!("padding")).unwrap_err();
    println!("survived");
    std::io::stdin().lines().for_each(drop);
}

#[test]
#[ignore = "the other tests start it"]
fn program_with_a_panic_hook() {
    std::panic::set_hook(Box::new(|_| eprintln!("its own hook")));
    wingbeat::log::init();
    std::panic::catch_unwind(|| panic!("on purpose")).unwrap_err();
}

/// The worker catches the panic of the job and logs it. The subscriber then panics too, and that panic ends the worker.
#[tokio::test]
#[ignore = "the other tests start it"]
async fn program_whose_worker_dies() {
    let config = Config::default().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1);
    let mut running = Server::new(config).start(not_found()).unwrap();
    tracing_subscriber::fmt().with_writer(|| -> std::io::Sink { panic!("a broken subscriber") }).init();
    running.workers().run_everywhere(|_: &mut _| panic!("on purpose")).unwrap();
    running.wait().await;
}

/// The command that runs an ignored function of this file.
fn command(function: &str, rust_log: Option<&str>) -> Command {
    let mut command = Command::new(std::env::current_exe().expect("this program has a path"));
    command.args(["--ignored", "--exact", "--nocapture", function]).env("RUST_BACKTRACE", "0");
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command.env_remove("WINGBEAT_LOG_FORMAT");
    command.env_remove("NO_COLOR").env_remove("RUST_LOG").envs(rust_log.map(|value| ("RUST_LOG", value)));
    command
}

/// Runs an ignored function of this file and returns its standard error, which is not a terminal.
fn run(function: &str, rust_log: Option<&str>) -> String {
    let Output { status, stderr, .. } = command(function, rust_log).output().expect("it starts");
    let stderr = String::from_utf8(stderr).expect("text");
    assert!(status.success(), "{stderr}");
    stderr
}

/// As [`run`], with JSON lines.
fn run_json(function: &str, rust_log: Option<&str>) -> Vec<Value> {
    let output = command(function, rust_log).env("WINGBEAT_LOG_FORMAT", "json").output().expect("it starts");
    let stderr = String::from_utf8(output.stderr).expect("text");
    assert!(output.status.success(), "{stderr}");
    stderr.lines().map(|line| serde_json::from_str(line).unwrap_or_else(|error| panic!("{error}: {line}"))).collect()
}

#[test]
fn json_lines_follow_rust_log_and_report_its_mistakes() {
    let lines = run_json("program", Some("log=warn,log=loudly"));
    let said: Vec<_> = lines.iter().map(|line| (line["level"].as_str(), line["target"].as_str())).collect();
    assert_eq!(said, [(Some("WARN"), Some("wingbeat::log")), (Some("WARN"), Some("log"))], "{lines:?}");
    assert!(lines[1]["message"] == "a warning" && lines[1]["timestamp"].as_str().unwrap().ends_with('Z'), "{lines:?}");
}

#[test]
fn an_unknown_format_is_reported_and_hides_no_line() {
    let stderr = command("program", None).env("WINGBEAT_LOG_FORMAT", "yaml").output().unwrap().stderr;
    let stderr = String::from_utf8(stderr).unwrap();
    assert!(
        stderr.contains(r#"is "yaml", expected text or json"#) && stderr.contains(" INFO log: a fact\n"),
        "{stderr}"
    );
}

#[test]
fn warnings_are_shown_without_colour_codes() {
    let stderr = run("program", None);
    assert!(stderr.contains(" WARN log: a warning\n") && stderr.contains(" INFO log: a fact\n"), "{stderr:?}");
    assert!(!stderr.contains("a detail") && !stderr.contains('\u{1b}'), "{stderr:?}");
}

#[test]
fn rust_log_selects_what_is_shown() {
    assert!(run("program", Some("log=debug")).contains("DEBUG log: a detail\n"));
    assert!(!run("program", Some("error")).contains("a warning"));
    // The second directive is invalid. It is reported, and the first applies.
    let stderr = run("program", Some("log=warn,log=loudly"));
    assert!(stderr.contains("loudly") && stderr.contains("a warning") && !stderr.contains("a fact"), "{stderr}");
}

#[test]
fn a_level_for_one_crate_hides_no_warning_of_the_others() {
    let stderr = run("program", Some("my_app=debug"));
    assert!(stderr.contains("a warning") && !stderr.contains("a fact") && !stderr.contains("RUST_LOG"), "{stderr}");
    assert!(!run("program", Some("off,my_app=debug")).contains("a warning"));
}

#[tokio::test]
#[ignore = "the other tests start it"]
async fn program_with_one_adapter_for_two_endpoints() {
    wingbeat::log::init();
    let endpoint = || wingbeat::Endpoint::new(wingbeat::Config::from_env().unwrap().with_threads(1)).with_state(7);
    let hub = wingbeat::pubsub::Hub::new();
    let _alone = endpoint().into_service().unwrap();
    let _connected = endpoint().with_adapter(hub.node("a")).into_service().unwrap();
}

#[test]
fn the_variable_of_a_broker_without_an_adapter_is_a_warning() {
    for (name, value, warnings) in
        [("WINGBEAT_REDIS", "hunter2", 1), ("WINGBEAT_NATS_FILE", "hunter2", 1), ("WINGBEAT_REDIS", "", 0)]
    {
        let output = command("program_with_one_adapter_for_two_endpoints", None).env(name, value).output().unwrap();
        let stderr = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.success() && !stderr.contains("hunter2"), "{stderr}");
        assert_eq!(stderr.matches(&format!("{name} is set, but")).count(), warnings, "{stderr}");
    }
}

#[test]
fn a_subscriber_that_is_there_stays() {
    let stderr = run("program_with_a_log_of_its_own", Some("debug"));
    assert!(stderr.contains(" log: a warning\n") && !stderr.contains("WARN"), "{stderr}");
    assert_eq!(stderr.matches("a warning").count(), 1, "{stderr}");
}

#[test]
fn a_misspelt_level_is_reported_and_hides_no_warning() {
    for rust_log in ["warning", "inof,other=debug", "\"info\""] {
        let stderr = run("program", Some(rust_log));
        assert!(stderr.contains("RUST_LOG") && stderr.contains("log: a warning"), "{rust_log}: {stderr}");
    }
    for rust_log in ["", " info ", "warn,log"] {
        let stderr = run("program", Some(rust_log));
        assert!(!stderr.contains("RUST_LOG") && stderr.contains("a fact"), "{rust_log}: {stderr}");
    }
}

#[test]
fn the_library_of_a_broker_logs_only_on_request() {
    for (rust_log, is_shown) in [("", false), ("warn", false), ("debug", true), ("info,async_nats=info", true)] {
        assert_eq!(run("program", Some(rust_log)).contains("an attempt"), is_shown, "{rust_log}");
    }
}

#[test]
fn the_last_lines_are_written_at_the_exit() {
    let stderr = run("program_that_exits", None);
    assert!(stderr.lines().map(|line| line.rsplit('=').next().unwrap().parse::<u32>().unwrap()).eq(0..1000));
}

#[test]
fn an_unread_log_blocks_neither_a_panic_nor_the_exit() {
    assert!(command("program_that_floods", None).spawn().unwrap().wait().unwrap().success());
}

#[test]
fn a_closed_log_does_not_end_the_program() {
    let (_, closed) = std::io::pipe().unwrap();
    assert!(command("program", Some("info,log=loudly")).stderr(closed).output().unwrap().status.success());
}

#[test]
fn each_line_is_written_or_counted() {
    let mut child = command("program_that_floods", None).stdin(Stdio::piped()).spawn().unwrap();
    assert!(BufReader::new(child.stdout.as_mut().unwrap()).lines().any(|line| line.unwrap().ends_with("survived")));
    let mut lines = BufReader::new(child.stderr.take().unwrap()).lines();
    let (mut written, mut lost) = (0, 0);
    while written + lost <= FLOOD_LINES {
        let line = lines.next().unwrap().unwrap();
        written += usize::from(line.contains("padding"));
        lost += line.split_once(" lost=").map_or(0, |(_, count)| count.parse().unwrap());
    }
    assert!(child.wait().unwrap().success());
    assert!(lost > 0 && written + lost == FLOOD_LINES + 1 && lines.next().is_none(), "{written} and {lost}");
}

#[test]
fn a_panic_hook_that_is_there_stays() {
    assert_eq!(run("program_with_a_panic_hook", None), "its own hook\n");
}

#[test]
fn a_worker_that_dies_ends_the_process_with_a_failure() {
    let output = command("program_whose_worker_dies", None).output().unwrap();
    assert_eq!(output.status.code(), Some(1), "{output:?}");
}
