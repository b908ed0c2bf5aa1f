//! Version 8 UUIDs for numbered rows (RFC 9562, section 5.8). A UUID contains the row number, so
//! lookups need no index. It also contains the creation time, so UUIDs differ between clusters.

use kedge_artifact::time::Timestamp;

/// Bits of the number that follow the variant field.
const LOW_BITS: u32 = 62;

#[must_use]
pub fn of(number: u64, at: Timestamp) -> String {
    let (time, high) = (at.0.cast_unsigned() & 0xffff_ffff_ffff, number >> LOW_BITS);
    let low = (number & (u64::MAX >> (64 - LOW_BITS))) | (1 << 63);
    let text = format!("{time:012x}8{high:03x}{low:016x}");
    format!("{}-{}-{}-{}-{}", &text[..8], &text[8..12], &text[12..16], &text[16..20], &text[20..])
}

/// Extracts the row number, or returns `None` for an invalid UUID. The caller must check that the
/// full UUID matches the row.
#[must_use]
pub fn number(text: &str) -> Option<u64> {
    let parts: Vec<&str> = text.split('-').collect();
    let is_whole = parts.iter().map(|part| part.len()).eq([8, 4, 4, 4, 12])
        && parts.iter().all(|part| part.bytes().all(|byte| byte.is_ascii_hexdigit()));
    if !is_whole {
        return None;
    }
    let high = u64::from_str_radix(&parts[2][1..], 16).ok()?;
    let low = u64::from_str_radix(&parts[3..].concat(), 16).ok()?;
    Some((high << LOW_BITS) | (low & (u64::MAX >> (64 - LOW_BITS))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_round_trip() {
        for known in [0, 1, 4097, u64::MAX >> 2, u64::MAX] {
            let id = of(known, Timestamp(1_900_000_000_000));
            assert_eq!((id.len(), number(&id)), (36, Some(known)), "{id}");
            assert_eq!(number(&id.to_uppercase()), Some(known));
            assert!(id.as_bytes()[14] == b'8' && id.as_bytes()[19] >= b'8', "{id}");
        }
        assert_eq!(of(7, Timestamp(0)), "00000000-0000-8000-8000-000000000007");
        for bad in
            ["", "7", "00000000-0000-8000-8000-00000000000g", "00000000000080008000000000000007"]
        {
            assert_eq!(number(bad), None, "{bad}");
        }
    }
}
