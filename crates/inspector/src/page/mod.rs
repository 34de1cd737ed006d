//! The inspector's web page, which shows the recording of a [`Recorder`].
//!
//! The page and its modules contain no secrets. All data comes through one channel, whose socket checks the [`Access`].
//! The page requests the next rows after it has drawn the previous ones, so frames cannot flood it.

mod access;
mod assets;
mod channel;
mod detail;
mod export;
mod json;
mod presences;
mod request;
mod request_handler;
mod socket;
mod traffic;

use std::io::Write as _;
use std::sync::Arc;

use wingbeat_channels::{Endpoint, MountOptions, hooks};

pub use self::access::{Access, generate_access, page_url};
use self::socket::InspectorSocket;
use crate::faults::Faults;
use crate::recorder::{Recorder, RecorderOptions};
use crate::tap::Tap;

/// The path of the page. Its other files are below this path.
const PATH: &str = "/inspector";
/// The largest request of the page, in bytes.
const MAX_REQUEST_BYTES: usize = 64 << 20;

/// The inspector's web page, to mount in an [`Endpoint`].
///
/// ```no_run
/// # fn example<S: wingbeat_channels::Socket<State = ()>>() -> Result<(), wingbeat_channels::Error> {
/// use wingbeat_channels::{Config, Endpoint, not_found};
/// use wingbeat_inspector::{Inspector, RecorderOptions};
///
/// let endpoint = Endpoint::new(Config::from_env()?).socket::<S>("/socket");
/// // Prints the URL to open: http://127.0.0.1:4000/inspector#token=..
/// let running = Inspector::of_server(RecorderOptions::default()).mount(endpoint).start(not_found())?;
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct Inspector {
    recorder: Recorder,
    access: Access,
    title: String,
    source: RecordingSource,
}

/// The source of the shown recording.
#[derive(Clone, Debug)]
enum RecordingSource {
    /// The endpoint in which the page is mounted.
    Server,
    /// A proxy with these rules.
    Proxy(Faults),
    /// A file.
    File,
}

/// The state that all pages share.
struct PageContext {
    recorder: Recorder,
    access: Access,
    title: String,
    source: RecordingSource,
    /// The observer that records the endpoint's connections, if the page shows its own server.
    tap: Option<Tap>,
}

impl Inspector {
    /// Creates an inspector that shows every connection to the endpoint it is mounted in, except for the inspector
    /// page's own. The page can also send messages to clients, kick them and disconnect them.
    ///
    /// The inspector masks secrets according to [`RecorderOptions::with_redaction`], and to the endpoint's own
    /// [`Redaction`](wingbeat_transport::observer::Redaction). With `with_redaction(None)`, it masks no payloads.
    #[must_use]
    pub fn of_server(options: RecorderOptions) -> Self {
        Self::new(Recorder::new(options), RecordingSource::Server, "this server")
    }

    fn new(recorder: Recorder, source: RecordingSource, title: &str) -> Self {
        Self { recorder, access: Access::Loopback, title: title.to_owned(), source }
    }

    /// Sets who may use the page. Default: browsers on this machine, with a token that the inspector prints.
    #[must_use]
    pub fn with_access(self, access: Access) -> Self {
        Self { access, ..self }
    }

    /// Sets the title of the page.
    #[must_use]
    pub fn with_title(mut self, title: &str) -> Self {
        title.clone_into(&mut self.title);
        self
    }

    /// Mounts the page at `/inspector`, with its files and its socket below that path.
    ///
    /// An endpoint can have only one [observer](wingbeat_transport::Server::with_observer). If the page shows this
    /// server, it uses the inspector as its observer.
    #[must_use]
    pub fn mount<A: Send + Sync + 'static>(self, mut endpoint: Endpoint<A>) -> Endpoint<A> {
        let Self { recorder, mut access, title, source } = self;
        if let Access::Loopback = access {
            access = generate_access();
            let access = access.clone();
            endpoint = endpoint.with_server(|server| server.with_start_hook(move |origin| announce(&access, origin)));
        }
        let tap = matches!(source, RecordingSource::Server).then(|| Tap::new(recorder.clone(), Some(PATH)));
        let context = Arc::new(PageContext { recorder, access, title, source, tap: tap.clone() });
        let mut options = MountOptions::new()
            .with_value(context.clone())
            .with_max_frame_size(MAX_REQUEST_BYTES)
            .with_max_mailbox_bytes(MAX_REQUEST_BYTES);
        options.log = None;
        let mut endpoint = endpoint.socket_with::<InspectorSocket<A>>(&format!("{PATH}/socket"), options);
        if let Some(tap) = tap {
            tap.recorder().add_server_redaction(hooks::redaction(&endpoint.handle()));
            let observer = Arc::new(tap);
            endpoint = endpoint.with_observer(observer.clone()).with_server(|server| server.with_observer(observer));
        }
        endpoint.with_server(|server| assets::mount(server, &context))
    }
}

/// An inspector that shows the recording of a proxy, and can change its rules.
#[must_use]
pub fn proxy_inspector(recorder: Recorder, faults: Faults) -> Inspector {
    Inspector::new(recorder, RecordingSource::Proxy(faults), "a proxy")
}

/// An inspector that shows a [loaded](Recorder::load) recording.
#[must_use]
pub fn recording_inspector(recorder: Recorder) -> Inspector {
    Inspector::new(recorder, RecordingSource::File, "a recording")
}

/// Prints the URL with a generated token. It does not go to the log, which may be off or be sent elsewhere. Inside
/// another server, the endpoint does not know its origin, so this prints only the path.
fn announce(access: &Access, origin: Option<String>) {
    let _ = writeln!(std::io::stderr(), "inspecting at {}", page_url(access, &origin.unwrap_or_default()));
}
