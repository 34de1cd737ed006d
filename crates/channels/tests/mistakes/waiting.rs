//! Values that a callback must not hold across an `await`. `waiting.stderr` has the compiler's errors.

use std::sync::Mutex;

use wingbeat_channels::{
    Channel, ConnectInfo, Context, Joined, Outcome, Params, Payload, RawEvent, Refusal, Routes, Socket, Topic,
};

struct User;

impl Socket for User {
    type State = Mutex<u32>;

    fn channels(_: &mut Routes<Self>) {}

    async fn connect(_: &Params, _: &ConnectInfo<Mutex<u32>>) -> Result<Self, Refusal> {
        Ok(Self)
    }
}

struct Room;

impl Channel for Room {
    type Socket = User;
    type In = RawEvent;

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Self.into())
    }

    async fn handle_in(&mut self, _: RawEvent, cx: &mut Context<Self>) -> Outcome {
        let mut count = cx.state().lock().unwrap();
        *count += 1;
        tokio::task::yield_now().await;
        Outcome::ok(*count)
    }
}

fn main() {}
