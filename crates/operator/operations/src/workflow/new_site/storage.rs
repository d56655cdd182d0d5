//! Decides what becomes of each mount. A mirrored volume is right only for what a service writes to.

use std::collections::BTreeMap;
use std::path::Path;

use hive_compose::project::proposal::{
    Database, MAX_MOUNTED_FILES, Mount, Service, is_data_file, repository,
};
use hive_deploy::desired::hashed_name;
use hive_site::stacks::Storage;

use super::application::{Application, absolute, dockerfile, is_tracked, text_of};
use super::draft::{Draft, Topic};
use super::inventory::VOLUME_SIZE;
use crate::error::Result;

const MIRRORED: Storage = Storage::Mirrored(None);
const MAX_VOLUME_NAME: usize = 52;
/// Official images only read the scripts in these.
const SCRIPT_DIRECTORIES: [&str; 3] = [
    "/docker-entrypoint-initdb.d",
    "/docker-entrypoint.d",
    "/docker-entrypoint-hooks.d",
];
/// A volume at such a directory would keep the libraries of the first build.
const LIBRARY_DIRECTORIES: [&str; 6] =
    ["node_modules", "vendor", ".venv", "venv", "target", ".next"];
/// Extensions of what users upload.
const MEDIA: [&str; 6] = ["gif", "jpeg", "jpg", "mp4", "pdf", "png"];

/// The entry in `volumes`, if any, and the line in the summary.
type Decision = (Option<Storage>, String);

pub(super) fn decide(draft: &mut Draft<'_>, application: &Application, stack: &str) -> Result<()> {
    let mut users = BTreeMap::<&str, Vec<(&Service, &Mount)>>::new();
    for (name, service) in draft.services() {
        for mount in &service.mounts {
            users
                .entry(&mount.source)
                .or_default()
                .push((service, mount));
        }
        for target in service
            .anonymous_volumes
            .iter()
            .cloned()
            .chain(data_directories(service))
        {
            let decision = match is_library(application, service, &target) {
                true => (
                    Some(Storage::None),
                    "not kept, so that the image's content is used".into(),
                ),
                false => mirrored(""),
            };
            let volume = format!("{}_{name}_{}", stack, hive_compose::project::slug(&target));
            record(draft, &format!("{name}:{target}"), &volume, decision);
        }
    }
    let is_bare = |(name, service): &(&str, &Service)| {
        let prefix = format!("{name}:");
        service.mounts.is_empty()
            && application.build(&service.build).is_none()
            && !draft.volumes.keys().any(|key| key.starts_with(&prefix))
    };
    let bare = Vec::from_iter(draft.services().filter(is_bare).map(|(name, _)| name)).join(", ");
    if !bare.is_empty() {
        draft.note(
            Topic::Mounts,
            format!(
                "{bare}: no volume; if an image declares one, `hive apply` stops for your decision"
            ),
        );
    }
    let mut names = Vec::new();
    for (source, users) in &users {
        // One service that writes to it decides for those that only read it.
        let (service, mount) =
            (users.iter().find(|(_, mount)| !mount.is_read_only)).unwrap_or(&users[0]);
        let (mut storage, line) = classify(draft, application, service, mount)?;
        let is_volume = |storage: &Storage| matches!(storage, Storage::Mirrored(_));
        let mut volumes = draft
            .volumes
            .iter()
            .filter(|(_, storage)| is_volume(storage));
        let outer = volumes.find(|(outer, _)| source.starts_with(&format!("{outer}/")));
        let is_nested = outer.is_some();
        if let Some((outer, _)) = outer.filter(|_| storage == Some(MIRRORED)) {
            let text =
                format!("{source} is inside {outer}, but each gets its own volume. Is that right");
            if draft.ask(text, &["yes", "no"])?.as_deref() == Some("yes") {
                storage = Some(Storage::Mirrored(Some(hashed(&mount.volume, source))));
            }
        } else if storage == Some(MIRRORED) && names.contains(&&mount.volume) {
            storage = Some(Storage::Mirrored(Some(hashed(&mount.volume, source))));
        }
        names.extend(
            storage
                .as_ref()
                .filter(|it| is_volume(it))
                .map(|_| &mount.volume),
        );
        if storage.as_ref().is_some_and(is_volume) {
            draft.data.extend(mount.path.clone());
        } else if matches!(storage, None | Some(Storage::Files))
            && mount.files.len() <= MAX_MOUNTED_FILES
        {
            draft.shipped.extend(mount.files.iter().cloned());
            storage = storage.or((is_nested && mount.is_read_only && !mount.files.is_empty())
                .then_some(Storage::Files));
        }
        record(draft, source, &mount.volume, (storage, line));
    }
    Ok(())
}

/// A name of valid length that no other key gives.
fn hashed(name: &str, key: &str) -> String {
    let start = String::from_iter(name.chars().take(MAX_VOLUME_NAME - 9));
    hashed_name(&start, key.as_bytes(), &[]).replace('-', "_")
}

fn record(draft: &mut Draft<'_>, key: &str, volume: &str, (mut storage, line): Decision) {
    if storage == Some(MIRRORED) && volume.len() > MAX_VOLUME_NAME {
        storage = Some(Storage::Mirrored(Some(hashed(volume, key))));
    }
    draft
        .volumes
        .extend(storage.map(|storage| (key.to_owned(), storage)));
    draft.note(Topic::Mounts, format!("{key}: {line}"));
}

fn mirrored(more: &str) -> Decision {
    (
        Some(MIRRORED),
        format!("a mirrored volume of {VOLUME_SIZE} GB{more}"),
    )
}

fn with_content() -> Decision {
    mirrored("; its content is not copied, so load it with `hive volumes import`")
}

fn is_library(application: &Application, service: &Service, target: &str) -> bool {
    application.build(&service.build).is_some()
        && LIBRARY_DIRECTORIES
            .iter()
            .any(|name| Path::new(target).ends_with(name))
}

/// Where the official image of a data store keeps its data, if the file mounts nothing for that.
fn data_directories(service: &Service) -> Vec<String> {
    let directories: &[&str] = match (service.database, repository(&service.image)) {
        (Some(Database::MariaDb | Database::MySql), _) => &["/var/lib/mysql"],
        (Some(Database::PostgreSql), _) => {
            let name = service.image.rsplit('/').next().unwrap_or_default();
            let tag = name.split_once(':').map_or("", |(_, tag)| tag);
            let version = tag.rsplit_once("pg").map_or(tag, |(_, version)| version);
            let major = version.split(|c: char| !c.is_ascii_digit()).next();
            // The image's `VOLUME` moved up with version 18.
            match major.and_then(|major| major.parse::<u32>().ok()) {
                Some(..18) => &["/var/lib/postgresql/data"],
                _ => &["/var/lib/postgresql"],
            }
        }
        (None, "mongo") => &["/data/db", "/data/configdb"],
        (None, "redis" | "valkey") => &["/data"],
        (None, "rabbitmq") => &["/var/lib/rabbitmq"],
        _ => &[],
    };
    let mut all = Vec::from_iter(directories.iter().map(|&directory| directory.to_owned()));
    let own = (service.database).and(service.environment.get("PGDATA"));
    all.extend(
        own.filter(|own| all.iter().all(|it| !own.starts_with(it)))
            .cloned(),
    );
    let targets = service.mounts.iter().map(|it| &it.target);
    let targets = Vec::from_iter(targets.chain(&service.anonymous_volumes).map(Path::new));
    // Other publishers keep the data elsewhere.
    let is_elsewhere =
        |target: &&Path| target.starts_with("/bitnami") || *target == Path::new("/config");
    all.retain(|directory| {
        let overlaps = |target: &&Path| {
            target.starts_with(directory) || Path::new(directory).starts_with(target)
        };
        !targets
            .iter()
            .any(|target| is_elsewhere(target) || overlaps(target))
    });
    all
}

fn classify(
    draft: &mut Draft<'_>,
    application: &Application,
    service: &Service,
    mount: &Mount,
) -> Result<Decision> {
    let source = &mount.source;
    if let Some(driver) = &mount.driver {
        return Ok((
            None,
            format!("as the file defines it ({driver}); hive neither mirrors nor backs it up"),
        ));
    } else if is_library(application, service, &mount.target) {
        return Ok((
            Some(Storage::None),
            "not mounted, so that the image's content is used".into(),
        ));
    } else if let Some(path) = &mount.path {
        return relative(draft, application, service, mount, path);
    } else if !source.starts_with(['/', '~']) {
        return Ok(mirrored(""));
    } else if source.ends_with("/docker.sock") {
        let text =
            "Docker's socket gives a service control of the whole swarm. Mount it".to_owned();
        let advice =
            format!("In `volumes`, write `{source}: local` to do so, or `none` to omit it.");
        return Ok(of_host(draft.require(text, &["no", "yes"], &advice)?));
    } else if !hive_access::local_data::is_data(source) {
        return Ok((
            (!mount.is_read_only).then_some(Storage::Local),
            "the host's own".into(),
        ));
    }
    if source.starts_with('~') && (mount.is_read_only || is_file_name(mount)) {
        // `hive check` refuses it until it has an entry.
        let response = draft.ask(format!("The hosts do not have {source}. Omit it"), &["yes"])?;
        return Ok(of_host(response.map(|_| "no".into())));
    }
    let is_system = ["/", "/etc", "/usr", "/var/log"].contains(&source.as_str());
    if mount.is_read_only || is_system || is_file_name(mount) {
        let text = format!("The content of {source} is not copied. Mount that path of each host");
        let advice = format!(
            "If an addon does not create it there, move it beside the Compose file and mount it from there, or write `{source}: none` in `volumes`."
        );
        return Ok(of_host(draft.require(text, &["no", "yes"], &advice)?));
    }
    Ok(mirrored(
        "; if that directory has data, load it with `hive volumes import`",
    ))
}

fn of_host(response: Option<String>) -> Decision {
    match response.as_deref() {
        Some("yes") => (Some(Storage::Local), "the host's own".into()),
        Some(_) => (Some(Storage::None), "not mounted".into()),
        None => (None, "undecided".into()),
    }
}

/// Whether a mount whose source does not exist is meant to be a file.
fn is_file_name(mount: &Mount) -> bool {
    let has_extension = |path: &str| {
        Path::new(path)
            .extension()
            .is_some_and(|it| it != "d" && it.to_string_lossy().contains(char::is_alphabetic))
    };
    has_extension(&mount.target)
        || mount.target.ends_with("file")
        || mount.target.ends_with("/.env")
}

fn relative(
    draft: &mut Draft<'_>,
    application: &Application,
    service: &Service,
    mount: &Mount,
    path: &str,
) -> Result<Decision> {
    let (source, local) = (&mount.source, absolute(path));
    let has_scripts = SCRIPT_DIRECTORIES
        .iter()
        .any(|it| Path::new(&mount.target).starts_with(it));
    let copies = "read-only copies of its files";
    if let Some(build) = application.build(&service.build)
        && absolute(&build.context) == local
        && dockerfile(build)?
            .is_some_and(|it| it.syntax.copied_to.contains(Path::new(&mount.target)))
    {
        return Ok((
            Some(Storage::None),
            "not mounted, because the image has the source".into(),
        ));
    } else if !local.exists() && (mount.is_read_only || has_scripts || is_file_name(mount)) {
        return Ok((None, "does not exist; create it".into()));
    } else if local.is_file() {
        // Without an entry, `hive check` warns if the service may write to it.
        return Ok((
            None,
            "a read-only copy; the service cannot write to it".into(),
        ));
    } else if mount.files.is_empty() {
        return Ok(match mount.is_read_only || has_scripts {
            true => (
                Some(Storage::None),
                "not mounted, because it is empty and only read".into(),
            ),
            false => mirrored(""),
        });
    }
    let fits = mount.files.len() <= MAX_MOUNTED_FILES;
    if fits && mount.is_read_only {
        return Ok((None, copies.into()));
    } else if fits && has_scripts {
        return Ok((Some(Storage::Files), copies.into()));
    }
    let is_data = |file: &String| {
        let is_media = MEDIA
            .iter()
            .any(|extension| file.ends_with(&format!(".{extension}")));
        is_data_file(file) || is_media || text_of(&absolute(file)).is_none()
    };
    if !mount.is_read_only && is_tracked(&local) != Some(true) && mount.files.iter().any(is_data) {
        return Ok(with_content());
    }
    // `hive check` refuses such a directory until it has an entry.
    let text = format!(
        "Should {source} be a `volume` that starts empty, read-only copies of its `files`, or `none` because the image has them"
    );
    let choices = ["volume", "none", "files"];
    Ok(
        match draft
            .ask(text, &choices[..2 + usize::from(fits)])?
            .as_deref()
        {
            Some("volume") => with_content(),
            Some("files") => (Some(Storage::Files), copies.into()),
            Some(_) => (Some(Storage::None), "not mounted".into()),
            None => (
                None,
                "undecided whether it has data or files to read".into(),
            ),
        },
    )
}
