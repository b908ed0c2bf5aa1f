//! Reduces the names in CVE records to a key, because vendors spell their own names in many ways.

/// Words that do not distinguish one vendor from another.
const ORGANIZATION_WORDS: [&str; 17] = [
    "ag",
    "com",
    "corp",
    "corporation",
    "foundation",
    "gmbh",
    "group",
    "inc",
    "io",
    "llc",
    "ltd",
    "org",
    "project",
    "projects",
    "software",
    "team",
    "the",
];

/// Returns the same key for `Apache Software Foundation` with `Apache HTTP Server` as for `apache`
/// with `http_server`.
pub(crate) fn key(vendor: &str, product: &str) -> String {
    let vendor = vendor.to_lowercase();
    let vendor: String = words(&vendor).filter(|word| !ORGANIZATION_WORDS.contains(word)).collect();

    let product: String = words(&product.to_lowercase()).collect();
    format!(
        "{vendor}:{}",
        product.strip_prefix(&vendor).filter(|rest| !rest.is_empty()).unwrap_or(&product)
    )
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric() && c != '+')
}
