//! Faulty networks between a node and its database.

use std::sync::Arc;
use std::time::Duration;

use tokio::io::{self, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio::time::sleep;
use wingbeat_engine::testing::Server;

/// PostgreSQL's message `Sync`, which ends a request with parameters.
const SYNC: &[u8] = b"S\0\0\0\x04";

/// Returns the URL of a proxy that passes on the server's answers at no more than 16 MiB a second.
pub(crate) async fn slow(server: &Server) -> String {
    start(server, |mut node, mut database| async move {
        let ((mut requests, mut to_node), (mut answers, mut to_database)) = (node.split(), database.split());
        let trickle = async {
            let mut bytes = vec![0; 1 << 20];
            while let count @ 1.. = answers.read(&mut bytes).await? {
                sleep(Duration::from_secs_f64(count as f64 / f64::from(16 << 20))).await;
                to_node.write_all(&bytes[..count]).await?;
            }
            Ok(())
        };
        tokio::try_join!(io::copy(&mut requests, &mut to_database), trickle).map(drop)
    })
    .await
}

/// Returns the URL of a proxy that stops forwarding just before the end of the first request that names `function`, as
/// if the network had died. The server's side of that connection stays open.
pub(crate) async fn dying(server: &Server, function: &'static str, died: Arc<Notify>) -> String {
    start(server, move |mut node, mut database| {
        let died = died.clone();
        async move {
            let ((mut requests, mut to_node), (mut answers, mut to_database)) = (node.split(), database.split());
            let forward = async {
                let mut bytes = vec![0; 1 << 20];
                while let count @ 1.. = requests.read(&mut bytes).await? {
                    let is_named = bytes[..count].windows(function.len()).any(|part| part == function.as_bytes());
                    let last = bytes[..count].strip_suffix(SYNC).filter(|_| is_named);
                    to_database.write_all(last.unwrap_or(&bytes[..count])).await?;
                    if last.is_some() {
                        died.notify_one();
                        std::future::pending::<()>().await;
                    }
                }
                Ok(())
            };
            tokio::join!(forward, io::copy(&mut answers, &mut to_node)).0
        }
    })
    .await
}

async fn start<F>(server: &Server, relay: impl Fn(TcpStream, TcpStream) -> F + Send + 'static) -> String
where
    F: Future<Output = io::Result<()>> + Send + 'static,
{
    let (listener, address) = (TcpListener::bind("127.0.0.1:0").await.expect("a port"), server.address());
    let url = server.url().replace(&address, &listener.local_addr().expect("it is bound").to_string());
    tokio::spawn(async move {
        while let (Ok((node, _)), Ok(database)) = (listener.accept().await, TcpStream::connect(&address).await) {
            node.set_nodelay(true).and(database.set_nodelay(true)).expect("open sockets");
            tokio::spawn(relay(node, database));
        }
    });
    url
}
