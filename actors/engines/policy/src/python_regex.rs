//! Translates Python's `re` syntax, which Anchore policies use, for Rust's regex engines. See
//! "Regular Expression Syntax" in the documentation of the `re` module.

/// Rewrites the constructs that Python accepts and Rust rejects: a `{` that starts no repetition,
/// `{,n}`, `\Z`, and `[`, `&` and `~` as ordinary characters in a class.
pub(crate) fn translate(pattern: &str) -> String {
    let mut out = String::with_capacity(pattern.len());
    let (mut rest, mut in_class) = (pattern, false);
    while let Some(first) = rest.chars().next() {
        let mut length = first.len_utf8();
        match (first, in_class) {
            ('\\', false) if rest.starts_with(r"\Z") => {
                out.push_str(r"\z");
                rest = &rest[2..];
                continue;
            }
            ('\\', _) => length = escape_length(rest),
            ('[', false) => {
                in_class = true;
                // A `]` that comes first does not end the class.
                let starts = ["[^]", "[^", "[]"];
                length = starts.into_iter().find(|it| rest.starts_with(it)).map_or(1, str::len);
            }
            ('[', true) => match posix_class_length(rest) {
                Some(class) => length = class,
                None => out.push('\\'),
            },
            (']', true) => in_class = false,
            ('&' | '~', true) => out.push('\\'),
            ('{', false) => match repetition(rest) {
                Some(bounds) => {
                    let minimum = if bounds.starts_with(',') { "0" } else { "" };
                    out.extend(["{", minimum, bounds, "}"]);
                    rest = &rest[bounds.len() + 2..];
                    continue;
                }
                None => out.push('\\'),
            },
            (..) => {}
        }
        out.push_str(&rest[..length]);
        rest = &rest[length..];
    }
    out
}

/// Returns the byte length of the leading escape, including the braces of Rust's `\p{…}` and
/// `\x{…}`.
fn escape_length(text: &str) -> usize {
    let has_braces = [r"\p{", r"\P{", r"\x{"].iter().any(|start| text.starts_with(start));
    let braced = text.find('}').filter(|_| has_braces).map(|end| end + 1);
    braced.unwrap_or_else(|| text.chars().take(2).map(char::len_utf8).sum())
}

/// Returns the byte length of a leading class such as `[:alpha:]`.
fn posix_class_length(text: &str) -> Option<usize> {
    let (name, _) = text.strip_prefix("[:")?.split_once(":]")?;
    name.bytes().all(|byte| byte.is_ascii_lowercase()).then_some(name.len() + 4)
}

/// Returns the bounds of a leading `{m}`, `{m,}`, `{,n}` or `{m,n}`.
fn repetition(text: &str) -> Option<&str> {
    let (bounds, _) = text.strip_prefix('{')?.split_once('}')?;
    let is_number = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit());
    (!bounds.is_empty() && bounds.splitn(2, ',').all(is_number)).then_some(bounds)
}
