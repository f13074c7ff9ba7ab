//! Bodies of messages as they were before their producer compressed them.

use std::borrow::Cow;
use std::io::Read;

use plerion_wire::MessageMetadata;
use plerion_wire::proto::CompressionType;

/// Larger bodies are left as they are: what says that it is so large may not be true.
const LARGEST: usize = 128 << 20;

/// The body of a message as it was before its producer compressed it; `None` if it is not known how to get it.
pub fn unpack<'a>(metadata: &MessageMetadata<'_>, body: &'a [u8]) -> Option<Cow<'a, [u8]>> {
    let size = usize::try_from(metadata.uncompressed_size).ok().filter(|size| *size <= LARGEST)?;
    let unpacked = match metadata.compression()? {
        CompressionType::None => return Some(Cow::Borrowed(body)),
        CompressionType::Lz4 => lz4_flex::block::decompress(body, size).ok()?,
        CompressionType::Zlib => take(flate2::read::ZlibDecoder::new(body), size)?,
        CompressionType::Zstd => take(zstd::Decoder::with_buffer(body).ok()?, size)?,
        CompressionType::Snappy => {
            let stated = snap::raw::decompress_len(body).ok().filter(|stated| *stated == size)?;
            let mut unpacked = vec![0; stated];
            snap::raw::Decoder::new().decompress(body, &mut unpacked).ok()?;
            unpacked
        }
    };
    (unpacked.len() == size).then_some(Cow::Owned(unpacked))
}

/// Compresses a body as Pulsar clients do; `None` if the codec fails.
pub(crate) fn pack(codec: CompressionType, body: &[u8]) -> Option<Cow<'_, [u8]>> {
    Some(Cow::Owned(match codec {
        CompressionType::None => return Some(Cow::Borrowed(body)),
        CompressionType::Lz4 => lz4_flex::block::compress(body),
        CompressionType::Zlib => {
            let mut packed = Vec::new();
            flate2::read::ZlibEncoder::new(body, flate2::Compression::default()).read_to_end(&mut packed).ok()?;
            packed
        }
        CompressionType::Zstd => zstd::bulk::compress(body, zstd::DEFAULT_COMPRESSION_LEVEL).ok()?,
        CompressionType::Snappy => snap::raw::Encoder::new().compress_vec(body).ok()?,
    }))
}

/// Reads what should have `size` bytes.
fn take(from: impl Read, size: usize) -> Option<Vec<u8>> {
    let mut unpacked = Vec::new();
    from.take(size as u64 + 1).read_to_end(&mut unpacked).ok()?;
    Some(unpacked)
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    fn packed(compression: CompressionType, size: usize) -> MessageMetadata<'static> {
        // `producer_name`, `sequence_id` and `publish_time` must be there.
        let mut metadata = MessageMetadata::peek(&[0x0A, 0, 0x10, 0, 0x18, 0]).unwrap();
        metadata.compression = compression.into();
        metadata.uncompressed_size = size as u32;
        metadata
    }

    /// What the `zstd` program, version 1.5, makes of the text below.
    const ZSTD: &[u8] = b"(\xB5/\xFD\x00X\x8D\x00\x00Xcompaction \x01\x00\xC6\x8B\x17";

    #[test]
    fn bodies_come_back() {
        let text = b"compaction compaction compaction compaction";
        let mut zlib = flate2::write::ZlibEncoder::new(Vec::new(), flate2::Compression::default());
        zlib.write_all(text).unwrap();
        for (compression, body) in [
            (CompressionType::None, text.to_vec()),
            (CompressionType::Lz4, lz4_flex::block::compress(text)),
            (CompressionType::Zlib, zlib.finish().unwrap()),
            (CompressionType::Zstd, ZSTD.to_vec()),
            (CompressionType::Snappy, snap::raw::Encoder::new().compress_vec(text).unwrap()),
        ] {
            let unpacked = unpack(&packed(compression, text.len()), &body);
            assert_eq!(unpacked.as_deref(), Some(&text[..]), "{compression:?}");
            if compression != CompressionType::None {
                for size in [text.len() - 1, text.len() + 1] {
                    assert_eq!(unpack(&packed(compression, size), &body), None, "{compression:?}");
                }
                assert_eq!(unpack(&packed(compression, text.len()), b"\xFF\xFF"), None, "{compression:?}");
            }
        }
        let unknown = MessageMetadata { compression: 99, ..packed(CompressionType::None, 0) };
        assert_eq!(unpack(&unknown, text), None);
    }
}
