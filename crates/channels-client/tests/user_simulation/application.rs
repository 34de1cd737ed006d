//! An application that changes its user as the manual says. It runs the real client.

use std::convert::Infallible;
use std::future::ready;
use std::time::Duration;

use futures_util::FutureExt as _;
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};
use wingbeat_channels_client::ChannelState::{Closed, Errored, Joining, Leaving};
use wingbeat_channels_client::{
    CallbackRef, Channel, ChannelState, ClientSocketOptions, PushError, Socket, SocketState,
};

use super::step::Action;
use super::world::{BOB, CLEO, Rule, User, World};
use super::{backend, server};
use crate::support::connect;

/// The default timeout, and the grace that follows it.
const TIME_LIMIT: Duration = Duration::from_millis(10_100);

pub(super) struct Application {
    world: World,
    socket: Socket,
    /// The user who has logged in last.
    user: User,
    /// The user whom the application serves. `None` after a logout, and while it waits for the next user's token.
    served: watch::Sender<Option<User>>,
    switch: Option<JoinHandle<()>>,
    is_connection_wanted: bool,
    channels: [Option<Member>; 2],
    futures: Vec<(&'static str, JoinHandle<()>)>,
}

struct Member {
    channel: Channel,
    callback: CallbackRef,
    /// Lives until the application removes the callback or leaves the channel.
    _listening: watch::Sender<()>,
}

impl Application {
    pub(super) fn start(world: &World, seed: u64) -> Self {
        let (for_dialer, for_params) = (world.clone(), world.clone());
        let options = ClientSocketOptions::default()
            .with_seed(seed)
            .with_dialer(move || ready(server::dial(&for_dialer)))
            .with_cached_params_from(move |skip_cache| backend::fetch_params(for_params.clone(), skip_cache));
        Self {
            world: world.clone(),
            socket: connect(options),
            user: BOB,
            served: watch::channel(Some(BOB)).0,
            switch: None,
            is_connection_wanted: true,
            channels: [None, None],
            futures: Vec::new(),
        }
    }

    pub(super) fn act(&mut self, action: Action) {
        let is_logged_in = self.world.lock().logged_in.is_some();
        let is_serving = self.served.borrow().is_some();
        match action {
            Action::Join(topic) if is_serving => self.join(topic, Duration::ZERO),
            Action::JoinSlowly(topic) if is_serving => self.join(topic, Duration::from_millis(590)),
            Action::Push(topic) if is_serving => self.push(topic),
            Action::Leave(topic) => self.leave(topic),
            Action::JoinTwice(topic) if is_serving => self.join_twice(topic),
            Action::Relisten(topic) => self.relisten(topic),
            Action::AwaitOpen => self.await_open(),
            Action::Reauth if is_logged_in => self.reauth(),
            Action::Disconnect => self.disconnect(),
            Action::Reconnect if is_logged_in => self.reconnect(),
            Action::LogOut if is_logged_in => {
                self.stop_serving();
                self.leave_all();
                self.disconnect();
                self.world.lock().logged_in = None;
            }
            Action::LogIn if !is_logged_in => {
                self.log_in_other_user();
                self.reauth();
                self.reconnect();
                self.served.send_replace(Some(self.user));
            }
            Action::Switch if is_logged_in => {
                self.leave_all();
                self.switch();
            }
            Action::SwitchAndKeepChannels if is_logged_in => {
                if self.pending_futures().contains(&"push") {
                    self.leave_all();
                }
                self.switch();
            }
            _ => {}
        }
        if !self.is_connection_wanted {
            for Member { channel, .. } in self.channels.iter().flatten() {
                self.expect_state(channel, "a disconnect", &[Joining, Errored]);
            }
        }
        let state = self.socket.state();
        if (state == SocketState::Disconnected) == self.is_connection_wanted {
            self.world.report(Rule::CallSeesEarlierCalls, format!("the socket is {state:?} after {action:?}"));
        }
    }

    /// Call this when the client has had time to recover from all faults.
    pub(super) fn check_end(&self) {
        let pending = self.pending_futures();
        if !pending.is_empty() {
            self.world.report(Rule::FutureSettles, format!("{pending:?} never settle"));
        }
        let state = self.socket.state();
        let connected = self.world.lock().connected;
        let is_right = match state {
            SocketState::Open => self.is_connection_wanted && connected == Some(self.user),
            _ => !self.is_connection_wanted && state == SocketState::Disconnected,
        };
        if !is_right {
            let detail = format!("the socket of {} is {state:?}, and was last connected as {connected:?}", self.user);
            self.world.report(Rule::SocketFollowsTheUser, detail);
        }
    }

    fn join(&mut self, topic: usize, delay: Duration) {
        self.leave(topic);
        let name = format!("room:{topic}");
        let channel = if delay.is_zero() {
            self.socket.channel(&name, json!({}))
        } else {
            self.socket.channel_with(&name, move || sleep(delay).map(|()| Ok::<_, Infallible>(json!({}))))
        };
        self.expect_state(&channel, "its creation", &[Closed]);
        let member = self.listen(channel.clone());
        self.await_in_time("join", channel.join());
        self.expect_state(&channel, "a join", &[Joining]);
        self.channels[topic] = Some(member);
    }

    fn join_twice(&mut self, topic: usize) {
        if self.channels[topic].is_none() {
            self.join(topic, Duration::ZERO);
        }
        let second = self.socket.channel(&format!("room:{topic}"), json!({}));
        self.await_in_time("join", second.join());
    }

    fn listen(&self, channel: Channel) -> Member {
        let (listening, listener) = watch::channel(());
        let (world, served) = (self.world.clone(), self.served.subscribe());
        let callback = channel.on("note", move |payload| {
            let note: Value = payload.parse().unwrap();
            if listener.has_changed().is_err() {
                world.report(Rule::CallSeesEarlierCalls, "a callback has run after `off` or `leave`".into());
            }
            if let Some(user) = *served.borrow()
                && note["for"] != user
            {
                world.report(Rule::MessageForTheUser, format!("{user} has got a note for {}", note["for"]));
            }
        });
        Member { channel, callback, _listening: listening }
    }

    fn relisten(&mut self, topic: usize) {
        if let Some(Member { channel, callback, .. }) = self.channels[topic].take() {
            channel.off(callback);
            self.channels[topic] = Some(self.listen(channel));
        }
    }

    fn push(&mut self, topic: usize) {
        if self.channels[topic].is_none() {
            self.join(topic, Duration::ZERO);
        }
        let Member { channel, .. } = self.channels[topic].as_ref().unwrap();
        self.await_in_time("push", channel.push("say", json!({ "by": self.user })));
    }

    fn leave(&mut self, topic: usize) {
        if let Some(Member { channel, .. }) = self.channels[topic].take() {
            self.await_in_time("leave", channel.leave());
            self.expect_state(&channel, "a leave", &[Leaving, Closed]);
        }
    }

    fn leave_all(&mut self) {
        for topic in 0..self.channels.len() {
            self.leave(topic);
        }
    }

    fn reauth(&mut self) {
        let socket = self.socket.clone();
        self.await_future("reauth", async move { drop(socket.reauth().await) });
    }

    fn disconnect(&mut self) {
        self.is_connection_wanted = false;
        let socket = self.socket.clone();
        self.await_future("disconnect", async move { socket.disconnect().await });
    }

    fn reconnect(&mut self) {
        let was_wanted = std::mem::replace(&mut self.is_connection_wanted, true);
        self.socket.reconnect();
        if !was_wanted {
            for Member { channel, .. } in self.channels.iter().flatten() {
                self.expect_state(channel, "a disconnect and a reconnect", &[Joining, Errored]);
            }
        }
    }

    fn await_open(&mut self) {
        let (socket, world) = (self.socket.clone(), self.world.clone());
        let expected = match socket.state() {
            _ if !self.is_connection_wanted => Some(false),
            SocketState::Open => Some(true),
            _ => None,
        };
        let at_once = socket.opened().now_or_never();
        if at_once != expected {
            world.report(Rule::CallSeesEarlierCalls, format!("`opened` gives {at_once:?} at once"));
        }
        self.await_future("opened", async move { _ = socket.opened().await });
    }

    fn expect_state(&self, channel: &Channel, after: &str, expected: &[ChannelState]) {
        let state = channel.state();
        if !expected.contains(&state) {
            self.world.report(Rule::CallSeesEarlierCalls, format!("a channel is {state:?} after {after}"));
        }
    }

    fn log_in_other_user(&mut self) {
        self.user = if self.user == BOB { CLEO } else { BOB };
        self.world.lock().logged_in = Some(self.user);
    }

    fn stop_serving(&mut self) {
        self.served.send_replace(None);
        if let Some(switch) = self.switch.take() {
            switch.abort();
        }
    }

    fn switch(&mut self) {
        self.stop_serving();
        self.log_in_other_user();
        let (socket, served, user) = (self.socket.clone(), self.served.clone(), self.user);
        self.switch = Some(spawn_begun(async move {
            let _ = socket.reauth().await;
            loop {
                match socket.renewed().await {
                    Ok(()) => return served.send_modify(|served| *served = Some(user)),
                    Err(PushError::Timeout) if socket.state() != SocketState::Disconnected => {}
                    Err(_) => return,
                }
            }
        }));
    }

    fn pending_futures(&self) -> Vec<&'static str> {
        let named = self.futures.iter().map(|(name, task)| (*name, task));
        let all = named.chain(self.switch.iter().map(|task| ("renewed", task)));
        all.filter(|(_, task)| !task.is_finished()).map(|(name, _)| name).collect()
    }

    fn await_in_time(&mut self, name: &'static str, future: impl Future<Output: Send> + Send + 'static) {
        let (world, begin) = (self.world.clone(), Instant::now());
        self.await_future(name, async move {
            future.await;
            if begin.elapsed() > TIME_LIMIT {
                world.report(Rule::FutureSettles, format!("a {name} has taken {:?}", begin.elapsed()));
            }
        });
    }

    fn await_future(&mut self, name: &'static str, future: impl Future<Output = ()> + Send + 'static) {
        self.futures.push((name, spawn_begun(future)));
    }
}

/// Polls `future` once before it is spawned, so that the client gets the calls in the order of the steps.
fn spawn_begun(future: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
    let mut future = Box::pin(future);
    match (&mut future).now_or_never() {
        Some(()) => tokio::spawn(ready(())),
        None => tokio::spawn(future),
    }
}
