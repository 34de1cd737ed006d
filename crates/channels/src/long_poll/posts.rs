//! Recognizes a POST that arrives twice. If the connection of a request breaks, a browser or a proxy may send the
//! request again, and the page cannot see that. The messages of the request must still be handled at most once.
//!
//! Wingbeat's clients number their POSTs. The POSTs of other clients are compared by their bodies.

use std::collections::VecDeque;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::Duration;

use http::HeaderMap;
use http::header::ACCEPT;
use tokio::time::Instant;
use wingbeat_phoenix::{Serializer, events};

use super::answer::PollStatus;
use super::batch::PostedFrame;
use crate::header_parts::header_parts;

/// The number of POSTs that a session remembers. A client sends one POST at a time, but a repeat of an older POST can
/// arrive late.
const MAX_POSTS: usize = 4;

/// How long after a POST an identical body counts as a repeat of that POST. Clients give up on a request after 20 s.
const MAX_AGE: Duration = Duration::from_secs(30);

/// Identifies a POST. A repeat of the POST has the same value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PostId {
    Number(NonZeroU64),
    BodyHash(u64),
}

impl PostId {
    /// Identifies a POST by the number that its client has given it, or else by the hash of its body. The number is a
    /// parameter of the header field `Accept`, as in `application/json; post=7`. With a number in the URL, a page of
    /// another origin would need a CORS preflight for each POST.
    pub(super) fn of(headers: &HeaderMap, body: &[u8]) -> Self {
        if let Some(accept) = headers.get(ACCEPT) {
            for parameter in header_parts(accept, b';') {
                if let Some(number) = parameter.trim().strip_prefix("post=")
                    && let Ok(number) = number.parse()
                {
                    return Self::Number(number);
                }
            }
        }
        Self::BodyHash(BuildHasherDefault::<DefaultHasher>::new().hash_one(body))
    }
}

/// One POST whose body has been read.
pub(super) struct Post<'a> {
    pub(super) id: PostId,
    /// When the head of the HTTP request arrived.
    pub(super) begun_at: Instant,
    pub(super) frames: &'a [PostedFrame<'a>],
}

/// The latest POSTs of one session.
pub(super) struct Posts {
    /// Decodes the messages of a POST, to see whether they have refs. `None` for a raw handler, whose messages have no
    /// refs.
    serializer: Option<Arc<dyn Serializer>>,
    highest_number: u64,
    /// The remembered POSTs, the newest last.
    recent: VecDeque<RememberedPost>,
}

struct RememberedPost {
    id: PostId,
    read_at: Instant,
    /// How many messages at the end of the POST's body have not reached the connection's handler. A repeat of the POST
    /// sends only these.
    unsent: usize,
}

impl Posts {
    pub(super) const fn new(serializer: Option<Arc<dyn Serializer>>) -> Self {
        Self { serializer, highest_number: 0, recent: VecDeque::new() }
    }

    /// Returns how many frames at the end of `post` must be sent. The caller lowers this number as it sends frames, so
    /// that a repeat of the POST continues where the original has stopped.
    ///
    /// # Errors
    /// `post` repeats a POST that is no longer the newest. Its frames would be out of order, so none is sent.
    /// The error is the status for the response.
    pub(super) fn begin(&mut self, post: &Post<'_>) -> Result<&mut usize, PollStatus> {
        let original = self.find_original(post);
        if let PostId::Number(number) = post.id {
            if original.is_none() && number.get() <= self.highest_number {
                // This repeats a POST that is too old to be remembered. Report success: the client has since sent a
                // POST with a higher number, which it does only after the earlier one has succeeded.
                return Err(PollStatus::Ok);
            }
            self.highest_number = self.highest_number.max(number.get());
        }

        match original {
            Some(index) if index + 1 < self.recent.len() => {
                return Err(if self.recent[index].unsent == 0 { PollStatus::Ok } else { PollStatus::Timeout });
            }
            // A repeat of the newest POST continues with that POST's unsent frames.
            Some(_) => {}
            None => {
                if self.recent.len() == MAX_POSTS {
                    self.recent.pop_front();
                }
                self.recent.push_back(RememberedPost {
                    id: post.id,
                    read_at: Instant::now(),
                    unsent: post.frames.len(),
                });
            }
        }
        Ok(&mut self.recent.back_mut().expect("the POST is the newest").unsent)
    }

    /// The index in `recent` of the POST that `post` repeats.
    fn find_original(&self, post: &Post<'_>) -> Option<usize> {
        let index = self.recent.iter().rposition(|seen| seen.id == post.id)?;
        let is_repeat = match post.id {
            PostId::Number(_) => true,
            // A client may also send the same body again on purpose.
            PostId::BodyHash(_) => {
                let is_recent = post.begun_at <= self.recent[index].read_at + MAX_AGE;
                is_recent && self.is_never_sent_twice(post.frames)
            }
        };
        is_repeat.then_some(index)
    }

    /// Whether a second POST with these `frames` must be a repeat. That is so if each frame has a ref, because a client
    /// never sends the same refs twice on purpose. Returns `false` for a body of only heartbeats, because simple
    /// clients give all heartbeats the same ref, and handling a heartbeat twice does no harm.
    fn is_never_sent_twice(&self, frames: &[PostedFrame<'_>]) -> bool {
        let Some(serializer) = &self.serializer else { return false };
        let mut scratch = Vec::new();
        let mut has_push = false;
        for frame in frames {
            let decoded = match frame {
                PostedFrame::Text(text) => serializer.decode_text(text, &mut scratch),
                PostedFrame::Binary(bytes) => serializer.decode_binary(bytes, &mut scratch),
            };
            let Ok(message) = decoded else { return false };
            // The binary format cannot express a null ref, so an empty ref counts as no ref, too.
            if message.message_ref.is_null() || message.message_ref.to_text().is_empty() {
                return false;
            }
            let is_heartbeat =
                message.topic.as_str() == Some(events::PHOENIX) && message.event.as_str() == Some(events::HEARTBEAT);
            if !is_heartbeat {
                has_push = true;
            }
        }
        has_push
    }
}

#[cfg(test)]
mod tests {
    use wingbeat_phoenix::V2Json;

    use super::*;

    const PUSH: &str = r#"["1","2","t","add",{}]"#;
    const OTHER: &str = r#"["1","3","t","add",{}]"#;

    fn posts() -> Posts {
        Posts::new(Some(Arc::new(V2Json)))
    }

    /// Begins a POST, and sends at most `most` of its lines. Returns how many it has sent.
    fn post(posts: &mut Posts, accept: &str, body: &str, most: usize) -> Result<usize, PollStatus> {
        let headers = [(ACCEPT, accept.parse().expect("a value"))].into_iter().collect();
        let frames: Vec<_> = body.lines().map(PostedFrame::Text).collect();
        let id = PostId::of(&headers, body.as_bytes());
        let unsent = posts.begin(&Post { id, begun_at: Instant::now(), frames: &frames })?;
        let sent = most.min(*unsent);
        *unsent -= sent;
        Ok(sent)
    }

    #[tokio::test(start_paused = true)]
    async fn a_number_is_sent_once_whatever_the_body_and_however_late() {
        let mut posts = Posts::new(None);
        for number in 1..=9 {
            assert_eq!(post(&mut posts, &format!("application/json; post={number}"), "same", 1), Ok(1));
        }
        tokio::time::advance(10 * MAX_AGE).await;
        for (number, expected) in [(9, Ok(0)), (8, Err(PollStatus::Ok)), (1, Err(PollStatus::Ok)), (10, Ok(1))] {
            assert_eq!(post(&mut posts, &format!("application/json;post={number}"), "same", 1), expected, "{number}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn without_a_number_only_a_body_with_refs_is_a_repeat() {
        let heartbeat = r#"[null,"1","phoenix","heartbeat",{}]"#;
        let without_ref = r#"["1",null,"t","add",{}]"#;
        for (body, sent_again) in [
            (PUSH.to_owned(), 0),
            (format!("{heartbeat}\n{PUSH}"), 0),
            (heartbeat.to_owned(), 1),
            (without_ref.to_owned(), 1),
            (format!("{PUSH}\n{without_ref}"), 2),
            ("[no message".to_owned(), 1),
        ] {
            for accept in ["*/*", "application/json; post=0", "application/json; post=x"] {
                let mut posts = posts();
                assert_eq!(post(&mut posts, accept, &body, 9), Ok(body.lines().count()));
                assert_eq!(post(&mut posts, accept, &body, 9), Ok(sent_again), "{body}");
            }
        }
        let mut raw = Posts::new(None);
        assert_eq!([(); 2].map(|()| post(&mut raw, "*/*", PUSH, 9)), [Ok(1), Ok(1)]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_body_is_a_repeat_only_while_it_is_recent() {
        let mut posts = posts();
        assert_eq!([PUSH, OTHER].map(|body| post(&mut posts, "*/*", body, 9)), [Ok(1), Ok(1)]);
        tokio::time::advance(MAX_AGE).await;
        assert_eq!(post(&mut posts, "*/*", PUSH, 9), Err(PollStatus::Ok));
        tokio::time::advance(Duration::from_secs(1)).await;
        assert_eq!([PUSH, PUSH].map(|body| post(&mut posts, "*/*", body, 9)), [Ok(1), Ok(0)]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_repeat_continues_its_original_unless_a_newer_post_has_come() {
        let (mut posts, body) = (posts(), [PUSH; 5].join("\n"));
        assert_eq!([2, 1].map(|most| post(&mut posts, "*/*", &body, most)), [Ok(2), Ok(1)]);
        assert_eq!(post(&mut posts, "*/*", OTHER, 9), Ok(1));
        assert_eq!(post(&mut posts, "*/*", &body, 9), Err(PollStatus::Timeout));
    }
}
