//! Runs the proxy between clients and a server, and shows the frames that pass.

use wingbeat::inspector::hooks::{
    Faults, Follower, InvalidTarget, Proxy, ProxyOptions, Recorder, Target, proxy_inspector,
};

use super::lines::Printer;
use super::refused::RefusalRemarks;
use super::{Inspect, page, tui};
use crate::exit::Failure;
use crate::output;

/// Maximum number of recorded events, such as frames, that are printed in one write to standard output.
const ENTRIES_AT_ONCE: usize = 1_000;

impl Inspect {
    /// Runs the proxy until Ctrl-C, or until standard output has no reader.
    pub(super) async fn run_proxy(&self) -> Result<(), Failure> {
        let target: Target = self.what.parse().map_err(|error: InvalidTarget| Failure::usage(error.to_string()))?;
        let connect = self.connection_args.options(&self.what)?;
        let faults = Faults::new(self.faults.rules()?);
        let mut options = ProxyOptions::default()
            .with_dial(connect.dial)
            .with_headers(connect.socket.request.headers)
            .with_faults(faults.clone());
        options.names.clone_from(&self.name);
        // With `--tui`, print nothing about refused requests, because the text would overwrite the screen. The list of
        // connections shows refused handshakes instead.
        if !self.show.tui {
            let remarks = RefusalRemarks::default();
            options = options.on_refused(move |refused| {
                if let Some(remark) = remarks.remark(refused) {
                    output::remark(remark);
                }
            });
        }
        let recorder = Recorder::new(self.show.recorder_options());
        let mut follower = recorder.follow();
        let proxy = Proxy::bind(self.listen, target.clone(), recorder.clone(), options).await;
        let proxy = proxy.map_err(|error| Failure::input(format!("cannot listen at {}: {error}", self.listen)))?;
        output::remark(format_args!("http://{0} and ws://{0} lead to {target:?}", proxy.local_addr()));
        let inspector = || proxy_inspector(recorder.clone(), faults.clone()).with_title(&self.what);
        let _page = if self.show.wants_page() { Some(page::serve(inspector, self.show.page)?) } else { None };
        let serve = proxy.serve_until(async {
            let _ = tokio::signal::ctrl_c().await;
        });
        if self.show.tui {
            // The terminal is in raw mode, so Ctrl-C is a key and not a signal.
            tokio::select! {
                () = serve => {}
                shown = tui::run(recorder.clone(), &self.what) => shown?,
            }
            return Ok(());
        }
        tokio::spawn(async move {
            recorder.wait_for_http_client().await;
            output::remark("a client uses long polling or server-sent events; the inspector shows only WebSockets");
        });
        let Some(mut printer) = self.show.printer() else {
            serve.await;
            return Ok(());
        };
        // Printing blocks this thread while nobody reads the output, so the proxy needs a task of its own.
        let serving = tokio::spawn(serve);
        tokio::select! {
            _ = serving => {}
            printed = print(&mut follower, &mut printer) => printed?,
        }
        // When the proxy stopped, it closed all connections and recorded their ends. Print these last events too.
        printer.print(&follower.take(usize::MAX))
    }
}

async fn print(follower: &mut Follower, printer: &mut Printer) -> Result<(), Failure> {
    let mut missed = 0;
    while printer.has_reader() {
        follower.ready().await;
        printer.print(&follower.take(ENTRIES_AT_ONCE))?;
        if follower.missed() > missed {
            let count = follower.missed() - missed;
            output::remark(format_args!(
                "{count} frames are missing in the output: they came faster than they could be printed"
            ));
            missed = follower.missed();
        }
    }
    Ok(())
}
