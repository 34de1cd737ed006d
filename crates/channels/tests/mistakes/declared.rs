//! Wrong types and signatures. `declared.stderr` has the compiler's errors, which name private types, too.

use wingbeat_channels::{
    Channel, Config, ConnectInfo, Context, Endpoint, Joined, Outcome, Params, Payload, RawEvent, Refusal, Routes,
    Socket, Topic,
};

struct App;

struct User;

impl Socket for User {
    type State = App;

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<NoChannel>("room:*");
    }

    async fn connect(_: &Params, _: &ConnectInfo<App>) -> Result<Self, Refusal> {
        Ok(Self)
    }
}

struct NoChannel;

fn forgotten_with_state() -> Endpoint {
    Endpoint::new(Config::new()).socket::<User>("/socket")
}

struct ForgottenAsync;

impl Channel for ForgottenAsync {
    type Socket = User;
    type In = RawEvent;

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Self.into())
    }

    fn handle_in(&mut self, _: RawEvent, _: &mut Context<Self>) -> Outcome {
        Outcome::NoReply
    }
}

struct ReturnsResult;

impl Channel for ReturnsResult {
    type Socket = User;
    type In = RawEvent;

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Self.into())
    }

    async fn handle_in(&mut self, _: RawEvent, _: &mut Context<Self>) -> Result<Outcome, Refusal> {
        Ok(Outcome::NoReply)
    }
}

/// An event type that lacks `Deserialize`.
enum Said {
    Hello,
}

struct CannotRead;

impl Channel for CannotRead {
    type Socket = User;
    type In = Said;

    async fn join(_: &Topic, _: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        cx.broadcast("said", Said::Hello);
        Ok(Self.into())
    }

    async fn handle_in(&mut self, _: Said, _: &mut Context<Self>) -> Outcome {
        Outcome::NoReply
    }
}

struct StateOfOneThread;

impl Socket for StateOfOneThread {
    type State = std::rc::Rc<u32>;

    fn channels(_: &mut Routes<Self>) {}

    async fn connect(_: &Params, _: &ConnectInfo<std::rc::Rc<u32>>) -> Result<Self, Refusal> {
        Ok(Self)
    }
}

fn main() {}
