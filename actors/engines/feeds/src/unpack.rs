//! Decompresses gzip, bzip2, xz and Zstandard documents, detected by their magic bytes.

use crate::limits;
use crate::parse::{ParseError, ReadSeek};
use bzip2::read::MultiBzDecoder;
use flate2::read::MultiGzDecoder;
use liblzma::bufread::XzDecoder;
use liblzma::stream::{CONCATENATED, Stream};
use std::io::{BufReader, Read, SeekFrom};

/// Returns a decompressed stream of `input`, from its start. Memory use is bounded for any input:
/// gzip and bzip2 have small windows by design, Zstandard rejects windows over 128 MiB by default,
/// and xz is given a limit.
pub(crate) fn stream<'a>(input: &'a mut dyn ReadSeek) -> Result<Box<dyn Read + 'a>, ParseError> {
    input.seek(SeekFrom::Start(0))?;
    let mut magic = Vec::new();
    input.take(6).read_to_end(&mut magic)?;
    input.seek(SeekFrom::Start(0))?;
    let input = BufReader::with_capacity(64 << 10, input);
    Ok(match magic.as_slice() {
        [0x1f, 0x8b, ..] => Box::new(MultiGzDecoder::new(input)),
        [b'B', b'Z', b'h', b'1'..=b'9', ..] => Box::new(MultiBzDecoder::new(input)),
        [0xfd, b'7', b'z', b'X', b'Z', 0] => {
            let decoder = Stream::new_stream_decoder(limits::XZ_MEMORY_BYTES, CONCATENATED);
            Box::new(XzDecoder::new_stream(input, decoder.map_err(std::io::Error::from)?))
        }
        [0x28, 0xb5, 0x2f, 0xfd, ..] => Box::new(zstd::stream::read::Decoder::with_buffer(input)?),
        _ => Box::new(input),
    })
}
