//! Reading a volume while its services run.

use std::io::Write;

use crate::backup::declared;
use crate::backup::journal::Journal;
use crate::backup::volume;
use crate::error::{Result, fail};
use crate::host::Host;

pub fn write(host: &Host, name: &str, out: &mut dyn Write) -> Result {
    let entries = Journal::load(&host.root)?.entries;
    if let Some(entry) = entries.iter().find(|entry| entry.volumes.contains(name)) {
        fail!("{}", entry.message());
    }
    let stage = declared::gather(host);
    stage.require_no_rollback([&name.to_owned()], [])?;
    volume::archive(host, &stage, name, &mut |bytes| Ok(out.write_all(bytes)?))?;
    Ok(out.flush()?)
}
