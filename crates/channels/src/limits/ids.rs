//! Limits the number of connections with the same socket id on this node. A connection counts as long as its
//! [`CountedConnection`] exists, so that value must be dropped when the connection ends.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;

/// Counts the connections of each id on this node.
#[derive(Debug)]
pub(crate) struct IdLimiter {
    most: usize,
    counts: Mutex<HashMap<Box<str>, usize>>,
}

/// Counts one connection towards the limit of its socket id, until this value is dropped.
#[derive(Debug)]
pub(crate) struct CountedConnection {
    ids: Arc<IdLimiter>,
    id: Box<str>,
}

impl IdLimiter {
    pub(crate) fn new(most: usize) -> Self {
        Self { most, counts: Mutex::default() }
    }

    /// Counts one more connection of `id`; `None` if the limit is reached.
    pub(crate) fn take(self: &Arc<Self>, id: &str) -> Option<CountedConnection> {
        self.take_below(self.most, id)
    }

    /// Counts one more connection of `id`, even beyond the limit.
    pub(crate) fn take_anyway(self: &Arc<Self>, id: &str) -> Option<CountedConnection> {
        self.take_below(usize::MAX, id)
    }

    fn take_below(self: &Arc<Self>, most: usize, id: &str) -> Option<CountedConnection> {
        let mut counts = self.counts.lock();
        let taken = counts.get(id).copied().unwrap_or_default();
        if taken >= most {
            return None;
        }
        match counts.get_mut(id) {
            Some(count) => *count += 1,
            None => {
                counts.insert(id.into(), 1);
            }
        }
        Some(CountedConnection { ids: self.clone(), id: id.into() })
    }
}

impl Drop for CountedConnection {
    fn drop(&mut self) {
        let mut counts = self.ids.counts.lock();
        if let Some(count) = counts.get_mut(&*self.id) {
            *count -= 1;
            if *count == 0 {
                counts.remove(&*self.id);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_id_has_its_count_and_nothing_is_left_behind() {
        let ids = Arc::new(IdLimiter::new(2));
        let counted = [ids.take("a"), ids.take("a"), ids.take("b")];
        assert!(counted.iter().all(Option::is_some) && ids.take("a").is_none());
        let beyond = ids.take_anyway("a");
        assert!(beyond.is_some() && ids.take("a").is_none());
        drop((counted, beyond));
        assert!(ids.counts.lock().is_empty() && ids.take("a").is_some());
        assert!(Arc::new(IdLimiter::new(0)).take("a").is_none());
    }
}
