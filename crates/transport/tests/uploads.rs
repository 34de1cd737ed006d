//! Uploads get a limited share of a worker's time.

use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use std::time::Duration;

use wingbeat_testkit::PATIENCE;
use wingbeat_transport::in_memory::{MemoryClient, MemoryLimits, memory};
use wingbeat_transport::mount::Upgrade;
use wingbeat_transport::{Context, Handler, Message, Server};

use crate::support::clock::block_for;
use crate::support::{TestServer, config, options};

const UPLOADERS: usize = 100;

/// Reports whether each message is an upload. An upload takes a while, and meanwhile the bystander sends a small message.
struct Store {
    bystander: Arc<MemoryClient>,
    handled: Sender<bool>,
}

impl Handler for Store {
    fn handle_message(&mut self, message: Message<'_>, _: &mut Context<'_>) {
        let is_upload = matches!(message, Message::Binary(_));
        if is_upload {
            self.bystander.send(Message::Text("small")).expect("space");
            block_for(Duration::from_millis(3));
        }
        let _ = self.handled.send(is_upload);
    }
}

#[test]
fn a_small_message_does_not_wait_for_all_uploads() {
    let running = TestServer::start(Server::new(config()));
    let (workers, (handled, order)) = (running.workers(), channel());
    let worker = workers.ids().next().expect("a worker");
    let (stream, bystander) = memory(MemoryLimits::default());
    let bystander = Arc::new(bystander);
    let (mut streams, uploaders): (Vec<_>, Vec<_>) = (0..UPLOADERS).map(|_| memory(MemoryLimits::default())).unzip();
    streams.push(stream);
    for stream in streams {
        let store = Store { bystander: bystander.clone(), handled: handled.clone() };
        let upgrade = Upgrade::without_handshake(Box::new(store), Arc::new(options()));
        workers.open(worker, upgrade, stream).expect("space");
    }
    // The worker itself sends the uploads, so they all arrive in the same turn.
    let uploaders = Arc::new(uploaders);
    let clients = uploaders.clone();
    let upload = |client: &MemoryClient| client.send(Message::Binary(&vec![0; 300 << 10])).expect("space");
    workers.run(worker, move |_| clients.iter().for_each(upload)).expect("space");

    let order: Vec<bool> = (0..2 * UPLOADERS).map(|_| order.recv_timeout(PATIENCE).expect("a message")).collect();
    let interruptions = order.windows(2).filter(|pair| *pair == [true, false]).count();
    assert!(interruptions > UPLOADERS / 10, "the bystander was served only {interruptions} times");
}
