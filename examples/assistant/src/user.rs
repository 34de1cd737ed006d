//! Who a client is, and which conversations it may enter.

use wingbeat::prelude::*;
use wingbeat::rooms::{Access, Authorize, AuthorizedChannel};

use crate::TOPICS;
use crate::room::Conversation;
use crate::store::Store;

const MAX_NAME_BYTES: usize = 64;

pub(crate) struct User {
    name: String,
}

impl Socket for User {
    type State = Store;

    fn channels(routes: &mut Routes<Self>) {
        let rate = Rate::per_second(2).with_burst(30);
        routes.channel::<AuthorizedChannel<Self, Conversation>>(TOPICS).with_rate_limit(rate);
    }

    /// **This is no login: a client can claim any name.** A real application verifies a session or a token here, and
    /// takes the user's id from it; see `docs/guide/login.md`. It also limits what each user may spend on the model.
    async fn connect(params: &Params, _: &ConnectInfo<Store>) -> Result<Self, Refusal> {
        // `authorize` checks the name, because a page can read why a join was rejected, but not why a connection was.
        let name = params.get("user").ok_or_else(|| Refusal::unauthorized("expected the `user` parameter"))?;
        Ok(Self { name: name.to_owned() })
    }
}

/// A conversation belongs to the user in its topic. This runs before the room is loaded, so a rejected join stores nothing.
impl Authorize<Conversation> for User {
    async fn authorize(&self, topic: &Topic, _: Payload, _: &Store) -> Result<Access<Conversation>, Refusal> {
        match topic.subtopic().split_once(':').filter(|(owner, id)| is_name(owner) && is_name(id)) {
            Some((owner, _)) if owner == self.name => Ok(Access::new(json!({}))),
            Some(_) => Err(Refusal::reason("it belongs to another user")),
            None => Err(Refusal::reason(format!(
                "the user name and the ID must each have 1 to {MAX_NAME_BYTES} ASCII letters, digits or any of .-_@"
            ))),
        }
    }
}

fn is_name(text: &str) -> bool {
    (1..=MAX_NAME_BYTES).contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_@".contains(&byte))
}
