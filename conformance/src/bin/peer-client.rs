//! Tests our clients with an echo server: sends messages of many sizes and compares the answers. With `--requests`,
//! sends HTTP requests instead. The tests in `conformance/protocols/peers` and `conformance/server/proxies` start this
//! program and read what it prints.

use std::error::Error;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::Parser;
use http::header::SEC_WEBSOCKET_EXTENSIONS;
use http::{HeaderValue, Method, Request, Response, Uri};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::timeout;
use wingbeat_client::callback::{Client, ClientContext, End, Handle, Options, Reason, Target, start};
use wingbeat_client::connection::{Connection, ConnectionOptions, Protocols};
use wingbeat_client::{
    CloseCode, ConnectOptions, DeflateConfig, EndCause, Message, OwnedMessage, Proxy, Received, TlsOptions, WebSocket,
    WebSocketEnd,
};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// Sends messages of many sizes to an echo server and compares the answers. Prints the negotiated extensions and the
/// number of messages.
#[derive(Parser)]
struct Arguments {
    /// The URL of the server: ws://HOST:PORT/PATH, or wss://.
    url: String,
    /// Use the client with callbacks.
    #[arg(long)]
    callback: bool,
    /// Use HTTP/2 without TLS, and open the WebSocket on one of its streams.
    #[arg(long, conflicts_with = "callback")]
    http2: bool,
    /// Offer no compression.
    #[arg(long)]
    plain: bool,
    /// Offer context takeover for both sides.
    #[arg(long)]
    takeover: bool,
    /// Ask the server for this window size, in bits.
    #[arg(long, default_value_t = 15)]
    server_max_window_bits: u8,
    /// Promise this window size, in bits.
    #[arg(long, default_value_t = 15)]
    client_max_window_bits: u8,
    /// Connect through this proxy. Repeat the option for several proxies.
    #[arg(long, value_parser = Proxy::parse)]
    proxy: Vec<Proxy>,
    /// Trust only the authorities in this file.
    #[arg(long)]
    authorities: Option<PathBuf>,
    /// Open no WebSocket. Send this many requests to URL/0, URL/1 and so on, and print those that fail.
    #[arg(long, conflicts_with = "callback")]
    requests: Option<usize>,
    /// The method of these requests.
    #[arg(long, default_value = "GET")]
    method: Method,
}

/// The timeout of each answer.
const TIMEOUT: Duration = Duration::from_secs(20);

/// The number of tasks that send requests at the same time.
const TASKS: usize = 20;

/// Message sizes near the limits of frame headers, compression thresholds and windows.
const SIZES: [usize; 16] =
    [0, 1, 20, 125, 126, 127, 511, 512, 4096, 16_383, 16_384, 32_768, 65_535, 65_536, 200_000, 1 << 20];

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    match run(&Arguments::parse()).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

async fn run(arguments: &Arguments) -> Result<()> {
    let options = options(arguments)?;
    if let Some(count) = arguments.requests {
        return send_requests(arguments, options, count).await;
    }
    // Dropping the connection would close the WebSocket, so it is kept here.
    let mut connection = None;
    let mut client = if arguments.callback {
        TestClient::Callback(CallbackClient::start(&arguments.url, options).await?)
    } else if arguments.http2 {
        let uri: Uri = arguments.url.parse()?;
        let origin = format!("http://{}", uri.authority().ok_or("a URL has a host")?);
        let http2 = ConnectionOptions::default().with_dial(options.dial).with_protocols(Protocols::Http2);
        let opened = &connection.insert(Connection::open(&origin, http2)?).0;
        TestClient::WebSocket(Box::new(opened.websocket(uri.path(), &options.socket).await?))
    } else {
        TestClient::WebSocket(Box::new(WebSocket::connect(&arguments.url, &options).await?))
    };
    println!("agreed: {}", client.extensions());
    let messages = messages();
    for message in &messages {
        let echoed = timeout(TIMEOUT, client.echo(message)).await??;
        if echoed != *message {
            return Err(format!("{} bytes came back otherwise", message.as_message().as_bytes().len()).into());
        }
    }
    timeout(TIMEOUT, client.ping()).await??;
    let closed = timeout(TIMEOUT, client.close()).await??;
    if (closed.code, closed.cause) != (CloseCode::NORMAL, EndCause::Local) {
        return Err(format!("it ended otherwise: {closed:?}").into());
    }
    println!("{} messages came back", messages.len());
    drop(connection);
    Ok(())
}

async fn send_requests(arguments: &Arguments, options: ConnectOptions, count: usize) -> Result<()> {
    let uri: Uri = arguments.url.parse()?;
    let origin = arguments.url.strip_suffix(uri.path()).ok_or("expected a URL that ends with a path")?;
    let protocols = if arguments.http2 { Protocols::Http2 } else { Protocols::Http1 };
    let options = ConnectionOptions::default().with_dial(options.dial).with_protocols(protocols);
    let (connection, _) = Connection::open(origin, options)?;
    let mut tasks = JoinSet::new();
    for first in 0..TASKS {
        let (connection, uri, method) = (connection.clone(), uri.clone(), arguments.method.clone());
        tasks.spawn(async move {
            for path in (first..count).step_by(TASKS).map(|number| format!("{}/{number}", uri.path())) {
                let body = if method.is_safe() { "" } else { "an order" };
                let request = Request::builder().method(&method).uri(&path).body(body).expect("the path is valid");
                match async { connection.request(request).await?.response().await }.await {
                    Ok(response) if *response.body() == path => {}
                    Ok(response) => println!("{path} {response:?}"),
                    Err(error) => println!("{path} {error}"),
                }
            }
        });
    }
    tasks.join_all().await;
    Ok(())
}

fn options(arguments: &Arguments) -> Result<ConnectOptions> {
    let mut options = ConnectOptions::default();
    if !arguments.plain {
        options = options.with_deflate(
            DeflateConfig::DEFAULT
                .with_server_takeover(arguments.takeover)
                .with_client_takeover(arguments.takeover)
                .with_server_max_window_bits(arguments.server_max_window_bits)
                .with_client_max_window_bits(arguments.client_max_window_bits),
        );
    }
    if let Some(path) = &arguments.authorities {
        options = options.with_tls(TlsOptions::system().with_authorities_pem(&std::fs::read(path)?)?);
    }
    Ok(arguments.proxy.iter().cloned().fold(options, ConnectOptions::with_proxy))
}

/// One of our clients, connected.
enum TestClient {
    WebSocket(Box<WebSocket>),
    Callback(CallbackClient),
}

impl TestClient {
    fn extensions(&self) -> String {
        let extensions = match self {
            Self::WebSocket(socket) => socket.deflate().map(|params| params.to_string()),
            Self::Callback(callback) => {
                callback.extensions.as_ref().and_then(|value| Some(value.to_str().ok()?.to_owned()))
            }
        };
        extensions.unwrap_or_else(|| "nothing".to_owned())
    }

    async fn echo(&mut self, message: &OwnedMessage) -> Result<OwnedMessage> {
        let echoed = match self {
            Self::WebSocket(socket) => {
                socket.send(message.as_message()).await?;
                socket.recv().await
            }
            Self::Callback(callback) => {
                callback.handle.send(message.as_message()).await?;
                callback.messages.recv().await
            }
        };
        echoed.ok_or_else(|| "the server hung up".into())
    }

    async fn ping(&mut self) -> Result<()> {
        match self {
            Self::WebSocket(socket) => {
                socket.feed_ping(b"there?")?;
                while socket.ready().await {
                    while let Some(received) = socket.take_received() {
                        if received == Received::Pong(b"there?"[..].into()) {
                            return Ok(());
                        }
                    }
                }
            }
            Self::Callback(callback) => {
                callback.handle.ping(b"there?").await?;
                while let Some(payload) = callback.pongs.recv().await {
                    if payload == b"there?" {
                        return Ok(());
                    }
                }
            }
        }
        Err("no Pong came".into())
    }

    async fn close(self) -> Result<WebSocketEnd> {
        match self {
            Self::WebSocket(mut socket) => {
                socket.close(CloseCode::NORMAL, "enough");
                Ok(socket.closed().await.clone())
            }
            Self::Callback(callback) => {
                callback.handle.close(CloseCode::NORMAL, "enough");
                match callback.handle.ended().await {
                    End::Stopped(Reason::Closed(closed)) => Ok(closed),
                    end => Err(end.to_string().into()),
                }
            }
        }
    }
}

/// The client with callbacks, with everything that it has received.
struct CallbackClient {
    handle: Handle<()>,
    extensions: Option<HeaderValue>,
    messages: mpsc::UnboundedReceiver<OwnedMessage>,
    pongs: mpsc::UnboundedReceiver<Vec<u8>>,
}

struct Listener {
    extensions: mpsc::UnboundedSender<Option<HeaderValue>>,
    messages: mpsc::UnboundedSender<OwnedMessage>,
    pongs: mpsc::UnboundedSender<Vec<u8>>,
}

impl CallbackClient {
    async fn start(url: &str, options: ConnectOptions) -> Result<Self> {
        let (extensions, mut answered) = mpsc::unbounded_channel();
        let (message, messages) = mpsc::unbounded_channel();
        let (pong, pongs) = mpsc::unbounded_channel();
        let listener = Listener { extensions, messages: message, pongs: pong };
        let started = start(listener, Target::new(url, options), Options::default()).await;
        let handle = started.map_err(|end| end.to_string())?;
        Ok(Self { handle, extensions: answered.recv().await.flatten(), messages, pongs })
    }
}

impl Client for Listener {
    type Info = ();

    fn handle_connect(&mut self, response: &Response<()>, _: &mut ClientContext<'_>) {
        let _ = self.extensions.send(response.headers().get(SEC_WEBSOCKET_EXTENSIONS).cloned());
    }

    fn handle_message(&mut self, message: Message<'_>, _: &mut ClientContext<'_>) {
        let _ = self.messages.send(message.into());
    }

    fn handle_pong(&mut self, payload: &[u8], _: &mut ClientContext<'_>) {
        let _ = self.pongs.send(payload.to_vec());
    }
}

/// The test messages. For each size there are three: text, binary data that compresses well, and binary data that does
/// not.
fn messages() -> Vec<OwnedMessage> {
    let text = |size: usize| {
        let words = ["größe ", "水 ", "κόσμε ", "🐦 ", "hello ", "wing ", "beat ", "and ", "the ", "a ", "river "];
        let whole: String = noise(size).into_iter().map(|byte| words[usize::from(byte) % words.len()]).collect();
        let border = whole.floor_char_boundary(size);
        OwnedMessage::Text(whole[..border].to_owned())
    };
    let bytes = |size| OwnedMessage::Binary(vec![7; size]);
    let noisy = |size| OwnedMessage::Binary(noise(size));
    SIZES.into_iter().flat_map(|size| [text(size), bytes(size), noisy(size)]).collect()
}

fn noise(size: usize) -> Vec<u8> {
    let mut state = 0x9E37_79B9_7F4A_7C15_u64;
    let mut next = || {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        (state >> 24) as u8
    };
    (0..size).map(|_| next()).collect()
}
