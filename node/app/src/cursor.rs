//! Opaque pagination cursors.

use crate::error::AppError;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::Serialize;
use serde::de::DeserializeOwned;

pub(crate) fn write<P: Serialize>(position: &P) -> String {
    let bytes = serde_json::to_vec(position).expect("cursor positions are strings and digests");
    URL_SAFE_NO_PAD.encode(bytes)
}

pub(crate) fn read<P: DeserializeOwned>(text: &str) -> Result<P, AppError> {
    let bytes = URL_SAFE_NO_PAD.decode(text).ok();
    let position = bytes.and_then(|bytes| serde_json::from_slice(&bytes).ok());
    position.ok_or_else(|| AppError::invalid("after must be the 'next' value of an earlier page"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_valid_cursor_round_trips() {
        let position = ("@babel/traverse".to_owned(), 7);
        assert_eq!(read::<(String, i32)>(&write(&position)).unwrap(), position);
        for bad in ["", "x", "~", &write(&7)] {
            assert!(read::<(String, i32)>(bad).is_err(), "{bad}");
        }
    }
}
