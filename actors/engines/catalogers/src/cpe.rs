//! CPE 2.3 names (NIST IR 7695, formatted strings).

/// Builds `cpe:2.3:<part>:<vendor>:<product>:<version>:<update>:*:…`. An empty update becomes `*`.
pub(super) fn name(part: char, vendor: &str, product: &str, version: &str, update: &str) -> String {
    let update = if update.is_empty() { "*".to_owned() } else { bound(update) };
    let (vendor, product, version) = (bound(vendor), bound(product), bound(version));
    format!("cpe:2.3:{part}:{vendor}:{product}:{version}:{update}:*:*:*:*:*:*")
}

/// Lowercases letters and escapes everything except letters, digits, `_`, `-` and `.`.
fn bound(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        if !(c.is_ascii_alphanumeric() || "_-.".contains(c)) {
            out.push('\\');
        }
        out.push(c.to_ascii_lowercase());
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn special_characters_are_escaped() {
        assert_eq!(
            name('a', "erlang", "erlang/otp", "25.3:2*", ""),
            "cpe:2.3:a:erlang:erlang\\/otp:25.3\\:2\\*:*:*:*:*:*:*:*"
        );
        assert_eq!(
            name('o', "linux", "Linux_Kernel", "6.1.0", "rc1"),
            "cpe:2.3:o:linux:linux_kernel:6.1.0:rc1:*:*:*:*:*:*"
        );
    }
}
