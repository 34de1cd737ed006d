//! Hints of the platform that the connection may be dead. An operating system gives none in a portable way.

pub(crate) struct Hints;

impl Hints {
    pub(crate) const fn watch() -> Self {
        Self
    }

    pub(crate) async fn next(&self) -> bool {
        std::future::pending().await
    }
}
