//! Copying with a checksum, and detecting truncated streams.

use std::io::{self, Read};

use ring::digest::{Context, SHA256};

use crate::error::{Result, fail};

/// Follows the output of a successful command. `docker exec` can exit with status 0 when its connection is lost.
pub const END_MARKER: &str = "hive-end-of-stream-5f1c9a7e";
const BUFFER_BYTES: usize = 256 << 10;

/// Receives a stream piece by piece.
pub type Sink<'a> = &'a mut dyn FnMut(&[u8]) -> Result;

/// Passes on everything before the final `marker`, and returns whether the stream ended with it.
pub fn copy_until(input: &mut dyn Read, marker: &str, sink: Sink<'_>) -> Result<bool> {
    let (mut buffer, mut held) = (vec![0; BUFFER_BYTES], 0);
    loop {
        let end = match input.read(&mut buffer[held..]) {
            Ok(0) => return Ok(&buffer[..held] == marker.as_bytes()),
            Ok(count) => held + count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Err(error) => fail!("reading the data: {error}"),
        };
        held = end.min(marker.len());
        sink(&buffer[..end - held])?;
        buffer.copy_within(end - held..end, 0);
    }
}

/// Passes on what `produce` emits, and returns its SHA-256 in hex.
pub fn hashed(produce: impl FnOnce(Sink<'_>) -> Result, sink: Sink<'_>) -> Result<String> {
    let mut hash = Context::new(&SHA256);
    produce(&mut |bytes| {
        hash.update(bytes);
        sink(bytes)
    })?;
    Ok(hex::encode(hash.finish()))
}

/// Passes on all of `input`, and returns its SHA-256 in hex.
pub fn copy_hashed(input: &mut dyn Read, sink: Sink<'_>) -> Result<String> {
    hashed(|sink| copy_until(input, "", sink).map(drop), sink)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_marker_is_found_at_every_split_and_every_truncation_is_detected() {
        let stream = format!("payload{END_MARKER}");
        for split in 0..stream.len() {
            let (mut head, tail) = stream.as_bytes().split_at(split);
            let mut copied = Vec::new();
            let mut sink = |bytes: &[u8]| {
                copied.extend_from_slice(bytes);
                Ok(())
            };
            assert!(copy_until(&mut head.chain(tail), END_MARKER, &mut sink).unwrap());
            assert_eq!(copied, b"payload");
            assert!(!copy_until(&mut head, END_MARKER, &mut |_| Ok(())).unwrap());
        }
    }
}
