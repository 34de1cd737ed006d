//! One round of the load. It has few connections at a time, because macOS allows only 256 open files by default.

use futures_util::future::{join_all, try_join_all};
use serde_json::json;
use wingbeat_channels_client::{Channel, HistoryOptions};
use wingbeat_client::connection::Protocols;

use crate::Error;
use crate::backend::{Caller, message};
use crate::payloads::Payloads;
use crate::server::Server;
use crate::user::{Deliveries, NEWS, User, inbox_of, status_of};

/// The users who stay connected. They have the lowest numbers.
const RESIDENTS: usize = 90;
/// The residents in one team.
const TEAM_SIZE: usize = 9;
/// The users who connect at the same time, and leave soon.
const VISITORS: usize = 30;
const PARALLEL_CALLERS: usize = 6;
const BATCH_SIZE: usize = 35;

/// The clients of one server.
pub(crate) struct Load<'a> {
    server: &'a Server,
    residents: Vec<User>,
    /// The channel of each resident who is in a team.
    members: Vec<Channel>,
    callers: Vec<Caller>,
    deliveries: Deliveries,
    payloads: Payloads,
    notifications: usize,
    next_visitor: usize,
}

impl<'a> Load<'a> {
    pub(crate) async fn start(server: &'a Server) -> Result<Self, Error> {
        // With TLS, the last caller uses HTTP/2.
        let mut callers = Vec::new();
        for _ in 1..PARALLEL_CALLERS {
            callers.push(Caller::open(server, Protocols::Http1)?);
        }
        callers.push(Caller::open(server, Protocols::default())?);
        callers[0].wait_until_ready().await;

        let deliveries = Deliveries::new();
        let mut residents = Vec::new();
        let mut members = Vec::new();
        for number in 0..RESIDENTS {
            let mut user = User::log_in(server, number, HistoryOptions::default(), &deliveries).await?;
            user.join(NEWS).await?;
            user.join(&status_of(number)).await?;
            if number % 2 == 1 {
                members.push(user.join(&format!("team:{}", members.len() / TEAM_SIZE)).await?);
            }
            residents.push(user);
        }
        let payloads = Payloads::new();
        Ok(Self {
            server,
            residents,
            members,
            callers,
            deliveries,
            payloads,
            notifications: 0,
            next_visitor: RESIDENTS,
        })
    }

    pub(crate) async fn run_round(&mut self) -> Result<(), Error> {
        self.notify_singly(300).await?;
        self.notify_in_parallel(50).await?;
        self.notify_on_new_connections(120).await?;
        self.notify_in_batches(8).await?;
        self.broadcast(25).await?;
        self.push_in_teams().await?;
        try_join_all(self.residents.iter().map(User::send_heartbeat)).await?;
        try_join_all(self.residents.iter().step_by(5).map(User::renew)).await?;
        for _ in 0..4 {
            self.visit().await?;
        }
        Ok(())
    }

    pub(crate) async fn finish(self) {
        join_all(self.residents.into_iter().map(User::disconnect)).await;
        join_all(self.callers.into_iter().map(Caller::close)).await;
    }

    /// Returns a message for the next resident.
    fn next_notification(&mut self) -> String {
        self.notifications += 1;
        let user = self.notifications % RESIDENTS;
        let topic = if self.notifications.is_multiple_of(7) { status_of(user) } else { inbox_of(user) };
        message(&topic, self.payloads.take())
    }

    async fn notify_singly(&mut self, times: usize) -> Result<(), Error> {
        for _ in 0..times {
            let notification = self.next_notification();
            self.callers[0].broadcast(notification).await?;
        }
        self.deliveries.expect(times).await
    }

    async fn notify_in_parallel(&mut self, times: usize) -> Result<(), Error> {
        for _ in 0..times {
            let notifications: Vec<_> = (0..PARALLEL_CALLERS).map(|_| self.next_notification()).collect();
            let calls = self.callers.iter().zip(notifications).map(|(caller, message)| caller.broadcast(message));
            try_join_all(calls).await?;
        }
        self.deliveries.expect(times * PARALLEL_CALLERS).await
    }

    async fn notify_on_new_connections(&mut self, times: usize) -> Result<(), Error> {
        for _ in 0..times {
            let caller = Caller::open(self.server, Protocols::Http1)?;
            caller.broadcast(self.next_notification()).await?;
            caller.close().await;
        }
        self.deliveries.expect(times).await
    }

    async fn notify_in_batches(&mut self, times: usize) -> Result<(), Error> {
        for _ in 0..times {
            let notifications: Vec<_> = (0..BATCH_SIZE).map(|_| self.next_notification()).collect();
            self.callers[0].batch(&notifications).await?;
        }
        self.deliveries.expect(times * BATCH_SIZE).await
    }

    async fn broadcast(&mut self, times: usize) -> Result<(), Error> {
        for _ in 0..times {
            self.callers[0].broadcast(message(NEWS, self.payloads.take())).await?;
            self.deliveries.expect(RESIDENTS).await?;
        }
        Ok(())
    }

    /// Each member of a team pushes a few messages to the other members.
    async fn push_in_teams(&mut self) -> Result<(), Error> {
        for line in 0..4 {
            let mut pushes = Vec::new();
            for member in &self.members {
                let payload =
                    if line == 0 { serde_json::from_str(self.payloads.take())? } else { json!({ "line": line }) };
                pushes.push(member.push("edit", payload).into_future());
            }
            try_join_all(pushes).await?;
            self.deliveries.expect(self.members.len() * (TEAM_SIZE - 1)).await?;
        }
        Ok(())
    }

    /// New users log in together. Some get a message that was sent before, and some appear in a presence list. All get
    /// one new message, and leave.
    async fn visit(&mut self) -> Result<(), Error> {
        let numbers = self.next_visitor..self.next_visitor + VISITORS;
        self.next_visitor = numbers.end;
        let has_missed = |number: &usize| number.is_multiple_of(5);
        let mut messages = Vec::new();
        for number in numbers.clone().filter(has_missed) {
            messages.push(message(&inbox_of(number), self.payloads.take()));
        }
        self.callers[0].batch(&messages).await?;

        let log_in = |number| {
            let history = HistoryOptions::default();
            let history = if has_missed(&number) { history.with_last(5) } else { history };
            User::log_in(self.server, number, history, &self.deliveries)
        };
        let mut visitors = try_join_all(numbers.clone().map(log_in)).await?;
        for (number, visitor) in numbers.zip(&mut visitors) {
            if number % 6 == 1 {
                visitor.join("team:lobby").await?;
            } else if number % 6 == 2 {
                visitor.join("news:archive").await?.leave().await?;
            }
            self.callers[0].broadcast(message(&inbox_of(number), self.payloads.take())).await?;
        }
        self.deliveries.expect(messages.len() + VISITORS).await?;
        join_all(visitors.into_iter().map(User::disconnect)).await;
        Ok(())
    }
}
