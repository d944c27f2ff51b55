//! Tests that the framing check accepts valid input and rejects impossible input.

use proptest::prelude::*;

use super::super::{compress, decompress};
use super::*;

const LIMIT: usize = 1 << 20;

fn packed(codec: Compression, plain: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    compress(codec, plain, &mut out).unwrap();
    out
}

fn compressed() -> impl Iterator<Item = Compression> {
    Compression::ALL
        .into_iter()
        .filter(|codec| *codec != Compression::None)
}

#[test]
fn whole_frames_of_every_codec_pass_whatever_their_size() {
    for codec in compressed() {
        for bytes in [0, 1, 100, 70_000, 300_000] {
            let plain: Vec<u8> = (0..=255).cycle().take(bytes).collect();
            let frames = packed(codec, &plain);
            assert_eq!(check_outline(codec, &frames), Ok(()), "{codec:?} {bytes}");
        }
        let zeros = packed(codec, &[0; LIMIT]);
        assert_eq!(check_outline(codec, &zeros), Ok(()), "{codec:?} zeros");
    }
}

#[test]
fn bytes_that_are_no_frames_are_refused() {
    for codec in [Compression::Gzip, Compression::Lz4, Compression::Zstd] {
        for text in [&b"no frame at all, but as long as one"[..], b"x", &[0; 64]] {
            assert!(check_outline(codec, text).is_err(), "{codec:?} {text:?}");
        }
        for other in compressed().filter(|other| *other != codec) {
            let frames = packed(other, &[7; 5_000]);
            assert!(
                check_outline(codec, &frames).is_err(),
                "{other:?} as {codec:?}"
            );
        }
    }
}

#[test]
fn a_raw_snappy_block_is_judged_by_the_length_it_announces() {
    let raw = snap::raw::Encoder::new().compress_vec(&[7; 5_000]).unwrap();
    assert_eq!(check_outline(Compression::Snappy, &raw), Ok(()));
    let impossible = [0xff, 0xff, 0xff, 0xff, 0x0f, 0x00, b'a'];
    assert!(check_outline(Compression::Snappy, &impossible).is_err());
}

#[test]
fn a_cut_frame_is_refused_where_the_format_has_lengths() {
    for codec in [Compression::Snappy, Compression::Lz4, Compression::Zstd] {
        let whole = packed(codec, &(0..=255).cycle().take(3_000).collect::<Vec<u8>>());
        for cut in 17..whole.len() {
            assert!(
                check_outline(codec, &whole[..cut]).is_err(),
                "{codec:?} {cut}"
            );
        }
    }
}

proptest! {
    #[test]
    fn what_decompresses_passes(codec in 1_u8..5, flips in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 0..3),
                                plain in prop::collection::vec(any::<u8>(), 0..200)) {
        let codec = Compression::from_wire(codec).unwrap();
        let mut frames = packed(codec, &plain);
        for (at, bits) in flips {
            let at = at.index(frames.len());
            frames[at] ^= bits;
        }
        let mut out = Vec::new();
        if decompress(codec, &frames, &mut out, LIMIT).is_ok() {
            prop_assert_eq!(check_outline(codec, &frames), Ok(()));
        }
    }
}
