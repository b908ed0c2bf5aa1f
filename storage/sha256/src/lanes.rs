//! SHA-256 with the x86-64 SHA extensions, for one or two messages at a time (FIPS 180-4, 6.2).
//!
//! Each round depends on the previous round, which leaves half of the CPU's throughput unused.
//! Interleaving a second message therefore costs little.

/// The intermediate hash of a message, FIPS 180-4, 6.2.1.
pub(crate) type State = [u32; 8];

pub(crate) const BLOCK_BYTES: usize = 64;

/// The hash before the first block, FIPS 180-4, 5.3.3.
pub(crate) const INITIAL_STATE: State = [
    0x6a09_e667,
    0xbb67_ae85,
    0x3c6e_f372,
    0xa54f_f53a,
    0x510e_527f,
    0x9b05_688c,
    0x1f83_d9ab,
    0x5be0_cd19,
];

/// Compresses each message's blocks into its state. All messages must have the same number of
/// blocks.
///
/// Returns false and does nothing if the CPU lacks the instructions.
#[multiversion::multiversion(targets("x86_64+sha+ssse3+sse4.1"))]
pub(crate) fn compress<const LANES: usize>(
    states: [&mut State; LANES],
    messages: [&[[u8; BLOCK_BYTES]]; LANES],
) -> bool {
    multiversion::target::match_target! {
        "x86_64+sha+ssse3+sse4.1" => {
            x86::compress(states, messages);
            true
        }
        _ => {
            let _ = (states, messages);
            false
        }
    }
}

/// Returns true if this CPU supports [`compress`].
pub(crate) fn is_supported() -> bool {
    compress([&mut INITIAL_STATE.clone()], [&[]])
}

#[cfg(target_arch = "x86_64")]
mod x86 {
    use super::{BLOCK_BYTES, State};
    use std::arch::x86_64::{
        __m128i, _mm_add_epi32, _mm_alignr_epi8, _mm_extract_epi32, _mm_set_epi32, _mm_set_epi64x,
        _mm_sha256msg1_epu32, _mm_sha256msg2_epu32, _mm_sha256rnds2_epu32, _mm_shuffle_epi8,
        _mm_shuffle_epi32,
    };
    use std::array::from_fn;

    /// FIPS 180-4, 4.2.2.
    #[rustfmt::skip]
    const ROUND: [u32; 64] = [
        0x428a_2f98, 0x7137_4491, 0xb5c0_fbcf, 0xe9b5_dba5, 0x3956_c25b, 0x59f1_11f1, 0x923f_82a4, 0xab1c_5ed5,
        0xd807_aa98, 0x1283_5b01, 0x2431_85be, 0x550c_7dc3, 0x72be_5d74, 0x80de_b1fe, 0x9bdc_06a7, 0xc19b_f174,
        0xe49b_69c1, 0xefbe_4786, 0x0fc1_9dc6, 0x240c_a1cc, 0x2de9_2c6f, 0x4a74_84aa, 0x5cb0_a9dc, 0x76f9_88da,
        0x983e_5152, 0xa831_c66d, 0xb003_27c8, 0xbf59_7fc7, 0xc6e0_0bf3, 0xd5a7_9147, 0x06ca_6351, 0x1429_2967,
        0x27b7_0a85, 0x2e1b_2138, 0x4d2c_6dfc, 0x5338_0d13, 0x650a_7354, 0x766a_0abb, 0x81c2_c92e, 0x9272_2c85,
        0xa2bf_e8a1, 0xa81a_664b, 0xc24b_8b70, 0xc76c_51a3, 0xd192_e819, 0xd699_0624, 0xf40e_3585, 0x106a_a070,
        0x19a4_c116, 0x1e37_6c08, 0x2748_774c, 0x34b0_bcb5, 0x391c_0cb3, 0x4ed8_aa4a, 0x5b9c_ca4f, 0x682e_6ff3,
        0x748f_82ee, 0x78a5_636f, 0x84c8_7814, 0x8cc7_0208, 0x90be_fffa, 0xa450_6ceb, 0xbef9_a3f7, 0xc671_78f2,
    ];

    /// The state in the instructions' layout: words a, b, e, f and words c, d, g, h, with the first
    /// word highest.
    type Halves = [__m128i; 2];

    /// See [`super::compress`].
    #[target_feature(enable = "sha,ssse3,sse4.1")]
    #[inline]
    pub(super) fn compress<const LANES: usize>(
        states: [&mut State; LANES],
        messages: [&[[u8; BLOCK_BYTES]]; LANES],
    ) {
        let mut halves: [Halves; LANES] = from_fn(|lane| packed(states[lane]));
        let count = messages.iter().map(|blocks| blocks.len()).min().unwrap_or(0);
        for at in 0..count {
            blocks(&mut halves, messages.map(|blocks| &blocks[at]));
        }
        for (state, halves) in states.into_iter().zip(halves) {
            *state = unpacked(halves);
        }
    }

    /// Compresses one block of each message.
    #[target_feature(enable = "sha,ssse3,sse4.1")]
    #[inline]
    fn blocks<const LANES: usize>(
        states: &mut [Halves; LANES],
        blocks: [&[u8; BLOCK_BYTES]; LANES],
    ) {
        let before = *states;
        let mut schedules: [Schedule; LANES] = from_fn(|lane| schedule(blocks[lane]));
        // The rounds alternate between the messages. They are unrolled, because a loop would spill
        // the words from registers to memory.
        macro_rules! four_rounds {
            ($($at:literal)*) => {$(
                for (state, schedule) in states.iter_mut().zip(&mut schedules) {
                    four_rounds::<$at>(state, schedule);
                }
            )*};
        }
        four_rounds!(0 4 8 12 16 20 24 28 32 36 40 44 48 52 56 60);
        for (state, before) in states.iter_mut().zip(before) {
            *state = from_fn(|half| _mm_add_epi32(state[half], before[half]));
        }
    }

    /// The next sixteen words of the message schedule (FIPS 180-4, 6.2.2), four per vector, with
    /// the first word lowest.
    type Schedule = [__m128i; 4];

    #[target_feature(enable = "sha,ssse3,sse4.1")]
    #[inline]
    fn schedule(block: &[u8; BLOCK_BYTES]) -> Schedule {
        let big_endian = _mm_set_epi64x(0x0c0d_0e0f_0809_0a0b, 0x0405_0607_0001_0203);
        from_fn(|part| {
            let [low, high] = from_fn(|half| {
                let at = part * 16 + half * 8;
                i64::from_le_bytes(block[at..at + 8].try_into().expect("eight bytes"))
            });
            _mm_shuffle_epi8(_mm_set_epi64x(high, low), big_endian)
        })
    }

    /// Runs rounds `AT` to `AT + 3`, and computes the schedule words that are needed sixteen rounds
    /// later.
    #[target_feature(enable = "sha,ssse3,sse4.1")]
    #[inline]
    fn four_rounds<const AT: usize>([abef, cdgh]: &mut Halves, words: &mut Schedule) {
        let now = words[AT / 4 % 4];
        let [first, second, third, fourth] = from_fn(|index| ROUND[AT + index].cast_signed());
        let sum = _mm_add_epi32(now, _mm_set_epi32(fourth, third, second, first));
        *cdgh = _mm_sha256rnds2_epu32(*cdgh, *abef, sum);
        *abef = _mm_sha256rnds2_epu32(*abef, *cdgh, _mm_shuffle_epi32(sum, 0b1110));
        if AT + 16 < ROUND.len() {
            let [next, after, last] = from_fn(|part| words[(AT / 4 + 1 + part) % 4]);
            let sum =
                _mm_add_epi32(_mm_sha256msg1_epu32(now, next), _mm_alignr_epi8(last, after, 4));
            words[AT / 4 % 4] = _mm_sha256msg2_epu32(sum, last);
        }
    }

    #[target_feature(enable = "sha,ssse3,sse4.1")]
    #[inline]
    fn packed(state: &State) -> Halves {
        let [a, b, c, d, e, f, g, h] = state.map(u32::cast_signed);
        [_mm_set_epi32(a, b, e, f), _mm_set_epi32(c, d, g, h)]
    }

    #[target_feature(enable = "sha,ssse3,sse4.1")]
    #[inline]
    fn unpacked([abef, cdgh]: Halves) -> State {
        [
            _mm_extract_epi32(abef, 3),
            _mm_extract_epi32(abef, 2),
            _mm_extract_epi32(cdgh, 3),
            _mm_extract_epi32(cdgh, 2),
            _mm_extract_epi32(abef, 1),
            _mm_extract_epi32(abef, 0),
            _mm_extract_epi32(cdgh, 1),
            _mm_extract_epi32(cdgh, 0),
        ]
        .map(i32::cast_unsigned)
    }
}
