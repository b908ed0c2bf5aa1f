//! A small cache, bounded by entry count and total weight.

use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::Arc;

/// Entries by key, newest first. The newest is always retained, whatever its weight.
pub(crate) struct RecentCache<K, V> {
    rows: Mutex<VecDeque<(K, usize, Arc<V>)>>,
    count_max: usize,
    weight_max: usize,
}

impl<K: PartialEq, V: Send + Sync + 'static> RecentCache<K, V> {
    pub(crate) fn new(count_max: usize, weight_max: usize) -> Self {
        Self { rows: Mutex::default(), count_max, weight_max }
    }

    pub(crate) fn get(&self, key: &K) -> Option<Arc<V>> {
        let rows = self.rows.lock();
        rows.iter().find(|(known, _, _)| known == key).map(|(_, _, value)| Arc::clone(value))
    }

    /// Inserts an entry and returns the evicted values. Dropping them can be slow, so do not drop
    /// them on a thread that serves requests.
    #[must_use]
    pub(crate) fn insert(&self, key: K, weight: usize, value: &Arc<V>) -> Vec<Arc<V>> {
        let mut rows = self.rows.lock();
        let mut gone = Vec::new();
        if let Some(place) = rows.iter().position(|(known, _, _)| *known == key) {
            gone.extend(rows.remove(place).map(|(_, _, value)| value));
        }
        rows.push_front((key, weight, Arc::clone(value)));
        let mut total: usize = rows.iter().map(|(_, weight, _)| weight).sum();
        while rows.len() > 1 && (rows.len() > self.count_max || total > self.weight_max) {
            let Some((_, weight, value)) = rows.pop_back() else { break };
            total -= weight;
            gone.push(value);
        }
        gone
    }

    /// Removes the entries with matching keys, and returns their values like [`Self::insert`].
    #[must_use]
    pub(crate) fn remove(&self, matches: impl Fn(&K) -> bool) -> Vec<Arc<V>> {
        let mut gone = Vec::new();
        self.rows.lock().retain(|(key, _, value)| {
            let is_removed = matches(key);
            gone.extend(is_removed.then(|| Arc::clone(value)));
            !is_removed
        });
        gone
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_go_first_and_the_newest_stays() {
        let recent = RecentCache::new(3, 10);
        let insert = |key: &'static str, weight: usize| {
            let gone = recent.insert(key, weight, &Arc::new(key));
            gone.iter().map(|value| **value).collect::<Vec<_>>()
        };
        assert!(insert("a", 4).is_empty() && insert("b", 4).is_empty());
        assert_eq!(insert("c", 4), ["a"], "too heavy together");
        assert_eq!(insert("c", 1), ["c"], "replaced");
        assert!(insert("d", 1).is_empty());
        assert_eq!(insert("e", 1), ["b"], "too many");
        assert_eq!(insert("f", 100), ["c", "d", "e"]);
        assert!(recent.get(&"f").is_some() && recent.get(&"e").is_none());
    }
}
