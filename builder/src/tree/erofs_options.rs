//! Also included by `cargo xtask bench bake`, so that both sides compress alike.

/// The options of mkfs.erofs that determine its speed, besides the compressor.
pub const EROFS_OPTIONS: [&str; 3] = [
    // An extent that always fits its cluster is compressed once. Otherwise mkfs.erofs searches
    // for the longest input that fits, which takes over ten times as long with zstd.
    "-C131072",
    "--max-extent-bytes=126976",
    // Two workers on any machine: the bytes must not depend on the number of cores.
    "--workers=2",
];
