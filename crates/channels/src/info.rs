//! What `handle_info` of a channel gets: a value from other code of the application, or a broadcast to another topic.

use crate::callback::discard;

/// An info message: a value that your server code sends to a channel.
///
/// ```
/// # use serde_json::json;
/// # use wingbeat_channels::*;
/// # fn example(info: Info, cx: &mut Context<impl Channel>) {
/// struct Progress(u8);
///
/// // In `handle_info`, after a task has called `channel.info(Progress(50))`:
/// match info.take::<Progress>() {
///     Ok(Progress(percent)) => cx.push("progress", json!({ "percent": percent })),
///     Err(other) if other.is::<Broadcast>() => cx.push("changed", json!({})),
///     Err(_) => {}
/// }
/// # }
/// ```
///
/// Each [`Broadcast`](crate::Broadcast) from a topic that the channel has subscribed to also arrives as an `Info`.
///
/// Not to be confused with [`wingbeat_transport::Info`], which is a boxed value for the handler of a whole connection.
pub struct Info(
    /// The value; `None` once `take` has moved it out.
    Option<Box<dyn std::any::Any + Send>>,
);

impl Info {
    pub(crate) fn new(info: impl std::any::Any + Send) -> Self {
        Self(Some(Box::new(info)))
    }

    /// Returns the value if it is a `T`, otherwise the unchanged `Info`.
    pub fn take<T: 'static>(mut self) -> Result<T, Self> {
        let Some(info) = self.0.take() else { return Err(self) };
        info.downcast().map(|value| *value).map_err(|info| Self(Some(info)))
    }

    /// Returns whether the value is a `T`.
    pub fn is<T: 'static>(&self) -> bool {
        self.downcast_ref::<T>().is_some()
    }

    pub(crate) fn downcast_ref<T: 'static>(&self) -> Option<&T> {
        self.0.as_ref()?.downcast_ref()
    }
}

/// Drops the value of an info that no channel has taken, and catches a panic in the application's own `Drop`.
impl Drop for Info {
    fn drop(&mut self) {
        if let Some(info) = self.0.take() {
            discard(info);
        }
    }
}

impl std::fmt::Debug for Info {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Info")
    }
}
