//! The Rust channels client with its default options, driven by the checker in `conformance/cluster/promises`. Each
//! input line is a command, and each output line a report. `conformance/cluster/promises/drivers/script.js` defines
//! both.

use std::collections::HashMap;
use std::error::Error;
use std::time::Duration;

use clap::{Parser, ValueEnum};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use wingbeat_channels_client::{
    Channel, ChannelState, ClientSocketOptions, HistoryState, Payload, PushError, Socket, Transport,
};

/// The events that the reference app broadcasts in a plain topic, in a topic with a history, and in a room.
const EVENTS: [&str; 3] = ["shout", "said", "added"];

/// Connects to a socket, runs the commands from standard input, and reports what happens.
#[derive(Parser)]
struct Arguments {
    url: String,
    transport: TransportName,
    /// The size of the send buffer, instead of the default.
    max_buffered_bytes: Option<usize>,
}

#[derive(Clone, Copy, ValueEnum)]
enum TransportName {
    #[value(name = "WebSocket")]
    WebSocket,
    #[value(name = "long poll")]
    LongPoll,
}

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "camelCase", rename_all_fields = "camelCase")]
enum CheckerCommand {
    Join { topic: String },
    Push { topic: String, event: String, payload: Value, timeout: u64 },
    Leave { topic: String },
    Census,
    Together { commands: Vec<CheckerCommand> },
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let Arguments { url, transport, max_buffered_bytes } = Arguments::parse();
    let transport = match transport {
        TransportName::WebSocket => Transport::WebSocket,
        TransportName::LongPoll => Transport::LongPoll,
    };
    let mut options = ClientSocketOptions::default().with_transport(transport);
    if let Some(bytes) = max_buffered_bytes {
        // The number of pushes stays at its default.
        options = options.with_max_buffered(100, bytes);
    }
    let socket = Socket::connect(&url, options)?;
    socket.on_message(|message| {
        if let Some(name) = message.event.strip_prefix("mark-") {
            reporter(&message.topic)("mark", json!({ "name": name }));
        }
    });
    socket.on_close(|end| println!("{}", json!({ "type": "close", "code": u16::from(end.code) })));

    let (sender, mut lines) = mpsc::channel(1024);
    std::thread::spawn(move || std::io::stdin().lines().try_for_each(|line| sender.blocking_send(line)));
    let mut channels = HashMap::new();
    while let Some(line) = lines.recv().await {
        run(serde_json::from_str(&line?)?, &socket, &mut channels)?;
    }
    Ok(())
}

fn run(command: CheckerCommand, socket: &Socket, channels: &mut HashMap<String, Channel>) -> Result<(), &'static str> {
    match command {
        CheckerCommand::Join { topic } => {
            channels.insert(topic.clone(), join(socket, &topic));
        }
        CheckerCommand::Push { topic, event, payload, timeout } => {
            let channel = channels.get(&topic).ok_or("expected a join before a push")?;
            push(channel, &event, &payload, Duration::from_millis(timeout));
        }
        CheckerCommand::Leave { topic } => drop(channels.get(&topic).ok_or("expected a join before a leave")?.leave()),
        CheckerCommand::Census => {
            let joined = channels.values().filter(|channel| channel.state() == ChannelState::Joined);
            println!("{}", json!({ "type": "census", "joined": joined.map(Channel::topic).collect::<Vec<_>>() }));
        }
        CheckerCommand::Together { commands } => commands.into_iter().try_for_each(|it| run(it, socket, channels))?,
    }
    Ok(())
}

fn join(socket: &Socket, topic: &str) -> Channel {
    let channel = socket.channel(topic, json!({}));
    for event in EVENTS {
        let report = reporter(topic);
        channel.on(event, move |payload| {
            let message: Value = payload.parse().unwrap_or_default();
            report("message", json!({ "n": message["n"], "length": message["length"] }));
        });
    }
    let report = reporter(topic);
    channel.on_history(move |state| {
        if let HistoryState::Gap { .. } = state {
            report("gap", json!({}));
        }
    });
    let report = reporter(topic);
    channel.on_error(move |_| report("error", json!({})));
    let report = reporter(topic);
    channel.on_join(move |result| match result {
        Ok(response) => report("join", json!({ "items": parse(response)["items"] })),
        Err(error @ PushError::Refused { .. }) => report("refusal", json!({ "reason": error.reason() })),
        Err(_) => {}
    });
    drop(channel.join());
    channel
}

fn push(channel: &Channel, event: &str, payload: &Value, timeout: Duration) {
    let (report, n) = (reporter(channel.topic()), payload["n"].clone());
    let reply = channel.push_within(event, payload, timeout);
    tokio::spawn(async move {
        match reply.await {
            Ok(response) => report("reply", json!({ "n": n, "length": parse(&response)["length"] })),
            Err(error @ PushError::Refused { .. }) => report("reply", json!({ "n": n, "refusal": error.reason() })),
            Err(PushError::BufferFull) => report("reply", json!({ "n": n, "refusal": "buffer_full" })),
            Err(_) => {}
        }
    });
}

/// Returns a function that prints a report on this topic, with a type and more fields.
fn reporter(topic: &str) -> impl Fn(&str, Value) + use<> {
    let topic = topic.to_owned();
    move |kind, mut report| {
        report["type"] = json!(kind);
        report["topic"] = json!(topic);
        println!("{report}");
    }
}

fn parse(payload: &Payload) -> Value {
    payload.parse().unwrap_or_default()
}
