//! Prefilters catalogers by the last bytes of a path. With about 70 catalogers, calling each for
//! every entry would cost as much as reading the tar archive.
//!
//! For each of the last [`BYTES`] positions and each byte value, a bit set holds the catalogers
//! whose paths can have that byte there. The intersection for a path contains every cataloger that
//! could accept it, and few others. Catalogers without endings are always included.

use super::CATALOGERS;
use std::sync::LazyLock;

/// Number of trailing bytes examined.
const BYTES: usize = 4;

struct Sieve([[u128; 256]; BYTES]);

static SIEVE: LazyLock<Box<Sieve>> = LazyLock::new(|| Box::new(build()));

fn build() -> Sieve {
    let mut sieve = Sieve([[0; 256]; BYTES]);
    for (index, row) in CATALOGERS.iter().enumerate() {
        let endings = if row.endings.is_empty() { &[""][..] } else { row.endings };
        for ending in endings {
            add(&mut sieve, 1 << index, ending.as_bytes());
        }
    }
    sieve
}

fn add(sieve: &mut Sieve, bit: u128, ending: &[u8]) {
    for (position, sets) in sieve.0.iter_mut().enumerate() {
        match ending.len().checked_sub(position + 1) {
            Some(at) => {
                sets[usize::from(ending[at].to_ascii_lowercase())] |= bit;
                sets[usize::from(ending[at].to_ascii_uppercase())] |= bit;
            }
            None => sets.iter_mut().for_each(|set| *set |= bit),
        }
    }
}

/// Returns a bit for each cataloger that could accept the path.
pub(super) fn candidates(path: &str) -> u128 {
    let sieve = &SIEVE.0;
    let last = path.as_bytes().iter().rev().take(BYTES);
    let sets = last.zip(sieve).map(|(byte, sets)| sets[usize::from(*byte)]);
    sets.fold(u128::MAX, |rows, set| rows & set)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Want;

    /// Returns variants of every kind of path in the table and the test data.
    fn paths() -> Vec<String> {
        let known = CATALOGERS.iter().flat_map(|row| row.about.split([' ', ',', '`', '(', ')']));
        let endings = CATALOGERS.iter().flat_map(|row| row.endings.iter().copied());
        let mut paths = Vec::new();
        for name in known.chain(endings).filter(|name| !name.is_empty()) {
            let name = name.replace('*', "x");
            for before in ["", "etc/", "usr/lib/", "a/specifications/", "var/lib/rpm/", "x"] {
                paths.push(format!("{before}{name}"));
                paths.push(format!("{before}{}", name.to_ascii_uppercase()));
            }
        }
        paths
    }

    #[test]
    fn no_matching_cataloger_is_filtered_out() {
        let mut wanted = 0;
        for path in paths() {
            let candidates = candidates(&path);
            for (index, row) in CATALOGERS.iter().enumerate() {
                if (row.wants)(&path, 0o644, 100) != Want::No {
                    wanted += 1;
                    assert_eq!(candidates >> index & 1, 1, "{} wants {path}", row.name);
                }
            }
        }
        assert!(wanted > 20, "the paths are not worth much: {wanted} are wanted");
    }

    #[test]
    fn an_ending_is_not_empty() {
        let endings = CATALOGERS.iter().flat_map(|row| row.endings);
        assert!(
            endings.clone().count() > 50 && endings.into_iter().all(|ending| !ending.is_empty())
        );
    }
}
