//! Keeps shared blocks shared when an undo copies a snapshot's files, since they may not fit otherwise.
//!
//! [`split`] leaves each block in only one file of a scratch snapshot, and lists the ranges that became holes. tar copies
//! what remains, and [`join`] clones those ranges again.

use std::collections::{BTreeMap, HashSet};
use std::ffi::OsStr;
use std::fs::{self, File, FileTimes};
use std::io::{self, BufRead as _, Write as _};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use rustix::fs::{FallocateFlags, Mode, OFlags, ResolveFlags, XattrFlags};
use rustix::ioctl::{self, Opcode, Updater, opcode};

use crate::error::{Context as _, Error, Result, fail};

const USAGE: &str = "hived repository clones split|join DIRECTORY";
/// Any write removes this attribute.
const CAPABILITIES: &str = "security.capability";

/// `hived repository clones`.
pub fn command(args: &[&str]) -> Result {
    match args {
        ["split", directory] => {
            let list = split(Path::new(directory))?;
            let mut out = io::stdout().lock();
            writeln!(out, "{}", list.len())?;
            out.write_all(&list)?;
            Ok(out.flush()?)
        }
        ["join", directory] => join(Path::new(directory), &mut io::stdin().lock()),
        _ => Err(Error::Usage(USAGE)),
    }
}

/// `struct fiemap_extent` of linux/fiemap.h.
#[derive(Clone, Copy, Default)]
#[repr(C)]
struct Extent {
    logical: u64,
    physical: u64,
    length: u64,
    reserved64: [u64; 2],
    flags: u32,
    reserved: [u32; 3],
}

/// `struct fiemap`, with its array.
#[derive(Default)]
#[repr(C)]
struct Map {
    start: u64,
    length: u64,
    flags: u32,
    mapped: u32,
    count: u32,
    reserved: u32,
    extents: [Extent; 32],
}

fn shared_extents(file: &File) -> Result<Vec<Extent>> {
    /// Its size is that of `struct fiemap` without the array.
    const FS_IOC_FIEMAP: Opcode = opcode::read_write::<[u64; 4]>(b'f', 11);
    const FIEMAP_EXTENT_SHARED: u32 = 0x2000;
    let (mut shared, mut start) = (Vec::new(), 0);
    loop {
        let mut map = Map {
            start,
            length: u64::MAX - start,
            ..Map::default()
        };
        map.count = map.extents.len() as u32;
        #[allow(unsafe_code, reason = "rustix has no wrapper for this ioctl")]
        // SAFETY: `Map` has the kernel's layout, and the kernel writes at most `count` extents.
        unsafe { ioctl::ioctl(file, Updater::<FS_IOC_FIEMAP, Map>::new(&mut map)) }
            .context("reading its extents")?;
        let extents = &map.extents[..map.mapped as usize];
        shared.extend(
            extents
                .iter()
                .filter(|e| e.flags & FIEMAP_EXTENT_SHARED != 0),
        );
        match extents.last() {
            Some(last) if map.mapped == map.count => start = last.logical + last.length,
            _ => return Ok(shared),
        }
    }
}

/// Runs `write`, and resets what the kernel changes with a write.
fn preserving_metadata(file: &File, write: impl FnOnce() -> io::Result<()>) -> Result {
    let (before, mut value) = (file.metadata()?, [0; 64]);
    let capabilities = rustix::fs::fgetxattr(file, CAPABILITIES, &mut value[..]).ok();
    write()?;
    if let Some(length) = capabilities {
        rustix::fs::fsetxattr(file, CAPABILITIES, &value[..length], XattrFlags::empty())
            .context(CAPABILITIES)?;
    }
    Ok(file.set_times(FileTimes::new().set_modified(before.modified()?))?)
}

/// The range of the file that keeps some blocks.
struct Owner {
    path: Rc<PathBuf>,
    offset: u64,
    length: u64,
}

/// Returns a source path, a destination path and `SOURCE_OFFSET OFFSET LENGTH` for each hole, each followed by a NUL.
fn split(top: &Path) -> Result<Vec<u8>> {
    // By position on the device.
    let mut owners = BTreeMap::<u64, Owner>::new();
    let (mut list, mut linked, mut directories) =
        (Vec::new(), HashSet::new(), vec![PathBuf::new()]);
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(top.join(&directory))? {
            let entry = entry?;
            let (path, metadata) = (directory.join(entry.file_name()), entry.metadata()?);
            let is_first =
                metadata.nlink() == 1 || !metadata.is_file() || linked.insert(metadata.ino());
            if metadata.is_dir() {
                directories.push(path);
            } else if metadata.is_file() && metadata.blocks() > 0 && is_first {
                let path = Rc::new(path);
                split_file(top, &path, &mut owners, &mut list).context(path.display())?;
            }
        }
    }
    Ok(list)
}

fn split_file(
    top: &Path,
    path: &Rc<PathBuf>,
    owners: &mut BTreeMap<u64, Owner>,
    list: &mut Vec<u8>,
) -> Result {
    // An immutable file cannot be opened for writing, and keeps its blocks.
    let Ok(file) = File::options().write(true).open(top.join(&**path)) else {
        return Ok(());
    };
    let (size, block) = file.metadata().map(|m| (m.len(), m.blksize()))?;
    for extent in shared_extents(&file)? {
        let (mut done, total) = (0, extent.length.min(size.saturating_sub(extent.logical)));
        while done < total {
            let (position, offset) = (extent.physical + done, extent.logical + done);
            let before = owners.range(..=position).next_back();
            let Some((start, owner)) = before.filter(|(start, o)| position < *start + o.length)
            else {
                let next = owners
                    .range(position..)
                    .next()
                    .map(|(start, _)| start - position);
                let (path, length) = (path.clone(), next.unwrap_or(u64::MAX).min(total - done));
                owners.insert(
                    position,
                    Owner {
                        path,
                        offset,
                        length,
                    },
                );
                done += length;
                continue;
            };
            let length = (start + owner.length - position).min(total - done);
            // Only whole blocks are freed.
            let hole = if offset + length == size {
                length.next_multiple_of(block)
            } else {
                length
            };
            let punch = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
            preserving_metadata(&file, || {
                Ok(rustix::fs::fallocate(&file, punch, offset, hole)?)
            })?;
            for name in [&owner.path, path] {
                list.extend(name.as_os_str().as_bytes().iter().chain(b"\0"));
            }
            write!(
                list,
                "{} {offset} {length}\0",
                owner.offset + position - start
            )?;
            done += length;
        }
    }
    Ok(())
}

/// The list comes from another host, so its paths must not leave the directory.
fn join(top: &Path, list: &mut dyn io::BufRead) -> Result {
    let directory = File::open(top).context(top.display())?;
    let open = |path: &[u8], access: OFlags| {
        let path = Path::new(OsStr::from_bytes(path));
        let resolve = ResolveFlags::BENEATH | ResolveFlags::NO_SYMLINKS;
        let file = rustix::fs::openat2(
            &directory,
            path,
            access | OFlags::NONBLOCK,
            Mode::empty(),
            resolve,
        );
        file.map(File::from).context(path.display())
    };
    let mut fields = list.split(0);
    while let Some(source) = fields.next().transpose()? {
        let mut next = || fields.next().transpose().map(Option::unwrap_or_default);
        let (destination, range) = (next()?, String::from_utf8_lossy(&next()?).into_owned());
        let numbers = Vec::from_iter(range.split(' ').map_while(|n| n.parse::<u64>().ok()));
        let [mut from, mut to, length] = numbers[..] else {
            fail!("the list of shared blocks is malformed");
        };
        let (source, file) = (
            open(&source, OFlags::RDONLY)?,
            open(&destination, OFlags::WRONLY)?,
        );
        let end = to.saturating_add(length);
        preserving_metadata(&file, || {
            while to < end {
                let rest = usize::try_from(end - to).unwrap_or(usize::MAX);
                // XFS clones instead of copying.
                if rustix::fs::copy_file_range(
                    &source,
                    Some(&mut from),
                    &file,
                    Some(&mut to),
                    rest,
                )? == 0
                {
                    return Err(io::ErrorKind::UnexpectedEof.into());
                }
            }
            Ok(())
        })
        .context(String::from_utf8_lossy(&destination))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_cannot_write_outside_the_directory() {
        let parent = tempfile::tempdir().unwrap();
        let top = parent.path().join("top");
        fs::create_dir(&top).unwrap();
        for (name, content) in [("top/a", "new"), ("top/b", "old"), ("outside", "old")] {
            fs::write(parent.path().join(name), content).unwrap();
        }
        std::os::unix::fs::symlink("../outside", top.join("link")).unwrap();
        let run = |rest: &str| join(&top, &mut format!("a\0{rest}\0").as_bytes());
        for rest in [
            "../outside\x000 0 3",
            "link\x000 0 3",
            "b\x000 0",
            "b\x009 0 3",
            "b",
        ] {
            assert!(run(rest).is_err(), "{rest}");
        }
        run("b\x000 0 3").unwrap();
        let read = |name| fs::read_to_string(parent.path().join(name)).unwrap();
        assert_eq!([read("top/b"), read("outside")], ["new", "old"]);
    }
}
