//! The chat of `wingbeat serve`: its users, called characters, their rooms, and the login.

mod character;
mod login;
mod room;
mod typing;

pub(crate) use character::CharacterSocket;
pub(crate) use login::router;
pub(crate) use typing::relay;
