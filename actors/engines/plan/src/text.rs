//! Counts and lists in sentences.

/// Returns `1 finding` or `2 findings`.
pub(crate) fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

/// Returns the word that agrees with a number.
pub(crate) const fn agree<'a>(number: usize, singular: &'a str, plural: &'a str) -> &'a str {
    if number == 1 { singular } else { plural }
}

/// Returns `a`, `a and b`, `a, b and c`, or `a, b, c and 2 more`.
pub(crate) fn list<T: AsRef<str>>(items: &[T]) -> String {
    list_up_to(3, items)
}

pub(crate) fn list_up_to<T: AsRef<str>>(shown: usize, items: &[T]) -> String {
    let words: Vec<&str> = items.iter().map(AsRef::as_ref).collect();
    match words.as_slice() {
        [] => String::new(),
        [only] => (*only).to_owned(),
        [first @ .., last] if first.len() <= shown => format!("{} and {last}", first.join(", ")),
        all => format!("{} and {} more", all[..shown].join(", "), all.len() - shown),
    }
}
