//! A server whose connections keep their user. It checks who has made each push, and follows each reply with a `note`
//! that names the connection's user.

use std::io;

use serde_json::{Value, json};
use tokio::io::{AsyncWriteExt as _, DuplexStream, duplex};
use tokio::time::sleep;
use wingbeat_websocket::Received;
use wingbeat_websocket::handshake::{UpgradeRequest, write_response_head};

use super::step::Event;
use super::world::{BOB, CLEO, Rule, User, World};
use crate::support::{Peer, read_request};

pub(super) fn dial(world: &World) -> io::Result<DuplexStream> {
    if !world.lock().is_server_up {
        return Err(io::ErrorKind::ConnectionRefused.into());
    }
    let (ours, theirs) = duplex(1 << 16);
    tokio::spawn(serve(world.clone(), theirs));
    Ok(ours)
}

fn user_in(query: &str) -> User {
    if query.contains("token=bob") { BOB } else { CLEO }
}

async fn delay(world: &World) {
    let latency = world.lock().latency;
    sleep(latency).await;
}

async fn serve(world: World, mut stream: DuplexStream) -> io::Result<()> {
    let mut events = world.events.subscribe();
    let (request, input) = read_request(&mut stream).await;
    let user = user_in(request.uri().query().unwrap());
    delay(&world).await;
    let (parts, ()) = request.clone().into_parts();
    let mut head = Vec::new();
    write_response_head(&UpgradeRequest::parse(&parts).unwrap().accept(None).unwrap(), &mut head);
    stream.write_all(&head).await?;
    {
        let mut state = world.lock();
        if state.connected.replace(user).is_some_and(|former| former != user) {
            state.changes += 1;
        }
    }

    let mut peer = Peer::after_handshake(stream, request, input);
    loop {
        tokio::select! {
            biased;
            Ok(event) = events.recv() => match event {
                Event::Cut | Event::ServerDown => return Ok(()),
                Event::Expiring(seconds) => {
                    let notice = json!([null, null, "phoenix", "phx_expiring", { "expires_in_ms": seconds * 1000 }]);
                    peer.try_send_text(&notice.to_string()).await?;
                }
                _ => {}
            },
            received = peer.recv() => {
                let Some(Received::Text(text)) = received else { return Ok(()) };
                let answers = answer(&world, user, serde_json::from_str(&text).unwrap());
                delay(&world).await;
                for answer in answers {
                    // A client that has hung up may have sent further pushes, which the server still handles.
                    let _ = peer.try_send_text(&answer.to_string()).await;
                }
            }
        }
    }
}

fn answer(world: &World, user: User, [join_ref, message_ref, topic, event, payload]: [Value; 5]) -> Vec<Value> {
    if event == "say" {
        world.lock().pushes += 1;
        if payload["by"] != user {
            world.report(Rule::PushAsItsUser, format!("a push of {} has gone out as {user}", payload["by"]));
        }
    }
    let is_other_user = payload["auth_query"].as_str().is_some_and(|query| user_in(query) != user);
    let reply = if is_other_user {
        json!({ "status": "error", "response": { "other_user": true } })
    } else {
        json!({ "status": "ok", "response": {} })
    };
    let mut answers = vec![json!([join_ref, message_ref, topic, "phx_reply", reply])];
    if event == "say" || event == "phx_join" {
        answers.push(json!([null, null, topic, "note", { "for": user }]));
    }
    answers
}
