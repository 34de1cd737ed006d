//! The socket of the application.

use wingbeat::prelude::*;
use wingbeat::token::VerifyOptions;

use crate::ChatChannel;

/// A user who connects with a token.
#[derive(PartialEq)]
pub struct UserSocket {
    /// The user that the token names.
    pub user_id: u64,
}

impl Socket for UserSocket {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<ChatChannel>("chat:*");
    }

    async fn connect(params: &Params, cx: &ConnectInfo<()>) -> Result<Self, Refusal> {
        let token = cx.tokens().verify_dated("user socket", params.get("token"), VerifyOptions::DEFAULT)?;
        cx.login(&token.validity, Self { user_id: token.data })
    }

    fn id(&self) -> Option<String> {
        Some(format!("users:{}", self.user_id))
    }
}
