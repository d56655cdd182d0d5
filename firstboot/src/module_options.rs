//! Module options and the blacklist on the kernel command line. The kernel leaves both to whoever loads a module.

/// The module's name in a path such as `/m/usb-storage.ko.xz`.
fn name(path: &str) -> String {
    let file = path.rsplit('/').next().unwrap_or(path);
    normalize(file.split('.').next().unwrap_or(file))
}

/// `-` and `_` are interchangeable in module names.
fn normalize(name: &str) -> String {
    name.replace('-', "_")
}

/// The kernel's arguments. Double quotes protect spaces, and what follows `--` belongs to init.
fn arguments(cmdline: &str) -> impl Iterator<Item = &str> {
    let mut is_quoted = false;
    let words = cmdline.split(move |c: char| {
        is_quoted ^= c == '"';
        c.is_ascii_whitespace() && !is_quoted
    });
    words.take_while(|word| *word != "--")
}

/// The options for the module at `path`, as `finit_module` takes them.
pub fn options(cmdline: &str, path: &str) -> String {
    let name = name(path);
    let own = arguments(cmdline).filter_map(|argument| {
        let (module, option) = argument.split_once('.')?;
        (normalize(module) == name).then_some(option)
    });
    Vec::from_iter(own).join(" ")
}

/// Whether the module at `path` must not be loaded.
pub fn is_blacklisted(cmdline: &str, path: &str) -> bool {
    let name = name(path);
    arguments(cmdline)
        .filter_map(|argument| argument.split_once('='))
        .filter(|(key, _)| matches!(*key, "modprobe.blacklist" | "module_blacklist"))
        .flat_map(|(_, modules)| modules.split(','))
        .any(|module| normalize(module) == name)
}

#[cfg(test)]
mod tests {
    use super::*;

    const CMDLINE: &str = "root=a.b nvme-core.io_timeout=77 nvme.poll_queues=1 nvme_core.multipath \
        usb_storage.quirks=\"1:2:u, 3:4:u\" modprobe.blacklist=igb,usb_storage module_blacklist=tg3 -- nvme.x=1\n";

    #[test]
    fn a_module_gets_its_own_options() {
        for (path, expected) in [
            ("/m/nvme-core.ko.xz", "io_timeout=77 multipath"),
            ("/m/nvme.ko", "poll_queues=1"),
            ("/m/usb-storage.ko.xz", "quirks=\"1:2:u, 3:4:u\""),
            ("/m/ahci.ko", ""),
        ] {
            assert_eq!(options(CMDLINE, path), expected);
        }
    }

    #[test]
    fn both_blacklists_apply() {
        let listed = ["igb", "usb-storage", "tg3", "igbvf", "nvme"]
            .map(|name| is_blacklisted(CMDLINE, &format!("/m/{name}.ko.xz")));
        assert_eq!(listed, [true, true, true, false, false]);
    }
}
