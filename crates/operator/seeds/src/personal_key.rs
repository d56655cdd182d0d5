//! The ssh key of the operator who runs the command, and age encryption to such keys.

use std::fs::{self, File};
use std::io::{ErrorKind, Read as _, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use age::ssh::Identity;
use anyhow::{Context as _, anyhow};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hive_access::operators::{Operator, can_decrypt, public_key, take_string};
use hive_system::Program;
use hive_system::text::without_bom;

use crate::error::{CommandError, Result};

/// Names the key file, instead of a search.
const VARIABLE: &str = "HIVE_IDENTITY";
/// More than a key file has.
const MAX_BYTES: u64 = 64 << 10;

/// A key that the inventory lists and this machine has.
#[derive(Debug, Clone)]
pub struct PersonalKey {
    /// Its owner.
    pub operator: Operator,
    /// The public key, without a comment.
    pub(crate) public: String,
    /// The private key; `None` if only ssh-agent has it.
    pub(crate) file: Option<PathBuf>,
    pub(crate) has_passphrase: bool,
}

/// A key on this machine: the public key, the private file, and whether that has a passphrase.
type Candidate = (String, Option<PathBuf>, bool);

fn read(path: &Path) -> Option<String> {
    let mut text = String::new();
    File::open(path)
        .ok()?
        .take(MAX_BYTES)
        .read_to_string(&mut text)
        .ok()?;
    Some(text)
}

/// The public key in a private key file, which has it unencrypted (PROTOCOL.key), and whether the rest is encrypted.
pub(crate) fn parse_openssh(text: &str) -> Option<(String, bool)> {
    let body = text
        .trim()
        .strip_prefix("-----BEGIN OPENSSH PRIVATE KEY-----")?
        .split('-')
        .next()?;
    let bytes = STANDARD
        .decode(String::from_iter(body.split_whitespace()))
        .ok()?;
    let mut rest = bytes.strip_prefix(b"openssh-key-v1\0")?;
    let (cipher, _kdf, _options) = (
        take_string(&mut rest)?,
        take_string(&mut rest)?,
        take_string(&mut rest)?,
    );
    let blob = take_string(&mut rest.get(4..)?)?;
    let kind = str::from_utf8(take_string(&mut &*blob)?).ok()?;
    Some((
        format!("{kind} {}", STANDARD.encode(blob)),
        cipher != b"none",
    ))
}

/// The public key of a private key in PEM format without a passphrase, as ssh derives it.
fn derive(text: &str) -> Option<String> {
    // ssh-keygen reads only files that are closed to others.
    let mut copy = tempfile::NamedTempFile::new().ok()?;
    copy.write_all(text.as_bytes()).ok()?;
    let keygen = Program::new("ssh-keygen").args(["-y", "-P", "", "-f"]);
    public_key(&keygen.arg(copy.path()).text().ok()?)
}

fn in_file(path: &Path) -> Option<Candidate> {
    let text = read(path).filter(|text| text.contains("PRIVATE KEY"))?;
    let text = without_bom(&text);
    let (public, has_passphrase) = parse_openssh(text).or_else(|| {
        let beside = read(&path.with_added_extension("pub")).and_then(|line| public_key(&line));
        Some((beside.or_else(|| derive(text))?, text.contains("ENCRYPTED")))
    })?;
    Some((
        public,
        Some(std::path::absolute(path).ok()?),
        has_passphrase,
    ))
}

/// The key that [`VARIABLE`] names. No error quotes its value, which may be the key itself.
fn named(value: PathBuf) -> Result<Candidate> {
    let fail =
        |cause: &str, hint: &str| Err(CommandError::from(anyhow!("{VARIABLE} {cause}")).hint(hint));
    let shown = value.to_string_lossy();
    if shown.contains("PRIVATE KEY") || public_key(&shown).is_some() {
        return fail(
            "holds a key instead of a path",
            "write the private key to a file with mode 600, and name that file",
        );
    }
    // Pipelines set variables without a shell.
    let path = match value.strip_prefix("~").ok().zip(std::env::home_dir()) {
        Some((rest, home)) => home.join(rest),
        None => value,
    };
    let private = "name a private key file, such as ~/.ssh/id_ed25519";
    match File::open(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            return fail("names a file that does not exist", private);
        }
        Err(error) => return fail(&format!("names an unreadable file: {error}"), private),
        Ok(_) if path.is_dir() => return fail("names a directory", private),
        Ok(_) => {}
    }
    if let Some(found) = in_file(&path) {
        return Ok(found);
    }
    let text = read(&path);
    if let Some(public) = text.as_deref().and_then(public_key) {
        let beside = in_file(&path.with_extension("")).filter(|(own, ..)| *own == public);
        return Ok(beside.unwrap_or((public, None, false)));
    }
    match text.as_deref().map(str::trim) {
        Some("") => fail(
            "names an empty file",
            "in a pipeline, check that the job has access to the secret",
        ),
        Some(text) if text.contains("PuTTY-User-Key-File") => fail(
            "names a key in PuTTY's format",
            "convert it with `puttygen KEY.ppk -O private-openssh -o FILE`",
        ),
        Some(text) if text.contains("ENCRYPTED") => fail(
            "names a PEM key with a passphrase, whose public key is unknown",
            "convert it with `ssh-keygen -p -f FILE`",
        ),
        Some(text) if text.contains("PRIVATE KEY") => fail(
            "names a private key that is damaged or incomplete",
            "copy the whole file again, with its line breaks",
        ),
        _ => fail("names a file that is not an ssh key", private),
    }
}

/// Why ssh refuses a private key file that hive can read, and the next step.
fn refusal_by_ssh(file: &Path) -> Option<(&'static str, String)> {
    let (text, metadata) = (read(file)?, fs::metadata(file).ok()?);
    let (path, is_openssh) = (file.display(), text.contains("OPENSSH PRIVATE KEY"));
    let lines = text.lines().count();
    if metadata.mode() & 0o077 != 0 && metadata.uid() == rustix::process::getuid().as_raw() {
        Some(("is open to other users", format!("run `chmod 600 {path}`")))
    } else if !is_openssh {
        None
    } else if text.contains('\r') {
        Some((
            "has CRLF line endings",
            format!("run `sed -i 's/\\r$//' {path}`"),
        ))
    } else if !text.starts_with("-----") || lines < 3 {
        let hint =
            "copy the key again, with its line breaks and without indentation or a byte order mark";
        Some(("is not laid out as ssh-keygen wrote it", hint.into()))
    } else {
        let hint = format!("run `echo >> {path}`");
        (!text.ends_with('\n')).then_some(("does not end with a line break", hint))
    }
}

fn in_agent() -> Vec<String> {
    let listed = Program::new("ssh-add").arg("-L").text().unwrap_or_default();
    listed.lines().filter_map(public_key).collect()
}

fn candidates() -> Result<Vec<Candidate>> {
    if let Some(path) = std::env::var_os(VARIABLE)
        .filter(|path| !path.is_empty())
        .map(PathBuf::from)
    {
        return Ok(vec![named(path)?]);
    }
    let entries = std::env::home_dir().and_then(|home| fs::read_dir(home.join(".ssh")).ok());
    let mut paths = Vec::from_iter(
        entries
            .into_iter()
            .flatten()
            .flatten()
            .map(|entry| entry.path()),
    );
    paths.sort();
    let files = paths
        .iter()
        .filter(|path| path.is_file())
        .filter_map(|path| in_file(path));
    Ok(files
        .chain(in_agent().into_iter().map(|key| (key, None, false)))
        .collect())
}

impl PersonalKey {
    /// The most capable listed key in `HIVE_IDENTITY`, or else in `~/.ssh` and ssh-agent.
    pub fn find(operators: &[Operator]) -> Result<Option<Self>> {
        let listed = candidates()?
            .into_iter()
            .filter_map(|(public, file, has_passphrase)| {
                let operator = operators
                    .iter()
                    .find(|operator| operator.keys.contains(&public))?
                    .clone();
                Some(Self {
                    operator,
                    public,
                    file,
                    has_passphrase,
                })
            });
        Ok(listed.max_by_key(|key| (key.operator.role, key.can_decrypt(), key.file.is_some())))
    }

    /// Whether age can use it. An agent or a hardware token only signs.
    pub fn can_decrypt(&self) -> bool {
        self.file.is_some() && can_decrypt(&self.public)
    }

    /// Fails if ssh cannot log in with it. ssh cannot ask for a passphrase for each of hive's connections.
    pub fn require_unlocked(&self) -> Result<()> {
        let Some(file) = &self.file else {
            return self.require_private_half();
        };
        let path = file.display();
        let (cause, hint) = match refusal_by_ssh(file) {
            Some((cause, hint)) => (format!("{cause}, so ssh refuses it"), hint),
            None if self.has_passphrase => (
                "has a passphrase and is not in ssh-agent".to_owned(),
                format!("run `ssh-add {path}`"),
            ),
            None => return Ok(()),
        };
        match in_agent().contains(&self.public) {
            true => Ok(()),
            false => Err(CommandError::from(anyhow!("{path} {cause}")).hint(hint)),
        }
    }

    /// Fails if this machine has only the public key.
    pub fn require_private_half(&self) -> Result<()> {
        if self.file.is_some() || in_agent().contains(&self.public) {
            return Ok(());
        }
        let error = anyhow!("{VARIABLE} names a public key whose private key is not in ssh-agent");
        Err(CommandError::from(error).hint("name the private key, or add it with `ssh-add`"))
    }

    pub(crate) fn decrypt(&self, ciphertext: &[u8]) -> Result<Vec<u8>> {
        let file = self.file.as_ref().context("the key is only in ssh-agent")?;
        let text = fs::read_to_string(file)?;
        let text = without_bom(&text).trim().to_owned() + "\n";
        let convert = |error: anyhow::Error| {
            let hint = format!("convert it with `ssh-keygen -p -f {}`", file.display());
            CommandError::from(error).hint(hint)
        };
        let unsupported = || anyhow!("age cannot use the format or cipher of {}", file.display());
        let identity = Identity::from_buffer(text.as_bytes(), None);
        let identity = match identity.map_err(|_| convert(unsupported()))? {
            Identity::Encrypted(key) => {
                // A command may decrypt several versions of the shared state.
                static PASSPHRASE: OnceLock<String> = OnceLock::new();
                let known = PASSPHRASE.get().cloned();
                let typed = known.map_or_else(|| passphrase(file), Ok)?;
                let key = key.decrypt(PASSPHRASE.get_or_init(|| typed).clone().into());
                key.map_err(|_| anyhow!("wrong passphrase for {}", file.display()))?
                    .into()
            }
            Identity::Unsupported(_) => return Err(convert(unsupported())),
            identity => identity,
        };
        age::decrypt(&identity, ciphertext).map_err(|error| match error {
            age::DecryptError::NoMatchingKeys => {
                let error = anyhow!("the stage's keys are not encrypted to this key of {}", self.operator.name);
                CommandError::from(error).hint("another administrator has to run `hive operators sync` and commit the result; then run `git pull`")
            }
            error => anyhow!(error).context("decrypting the stage's keys").into(),
        })
    }
}

/// Asks on the terminal, or else through `SSH_ASKPASS`, as ssh does.
fn passphrase(file: &Path) -> Result<String> {
    let prompt = format!("Enter passphrase for {}: ", file.display());
    let is_preferred = std::env::var("SSH_ASKPASS_REQUIRE")
        .is_ok_and(|value| value == "force" || value == "prefer");
    if let Some(program) =
        std::env::var_os("SSH_ASKPASS").filter(|_| is_preferred || File::open("/dev/tty").is_err())
    {
        let output = Program::new(program).arg(prompt).output()?.stdout;
        return Ok(String::from_utf8_lossy(&output)
            .trim_end_matches(['\r', '\n'])
            .to_owned());
    }
    rpassword::prompt_password(prompt).map_err(|_| {
        let error = anyhow!(
            "{} has a passphrase, and there is no terminal to ask on",
            file.display()
        );
        CommandError::from(error).hint("run the command in a terminal, or set SSH_ASKPASS")
    })
}

/// Encrypts to those of the public `keys` that age supports.
#[expect(
    deprecated,
    reason = "age prefers post-quantum recipients, but operators have ssh keys"
)]
pub(crate) fn encrypt(keys: &[String], plaintext: &[u8]) -> Result<Vec<u8>> {
    let mut recipients = Vec::new();
    for key in keys.iter().filter(|key| can_decrypt(key)) {
        let unusable = |_| {
            anyhow!(
                "age cannot encrypt to the administrator's key {key:.48}…; RSA keys need 2048 to 4096 bits"
            )
        };
        recipients.push(key.parse::<age::ssh::Recipient>().map_err(unusable)?);
    }
    let recipients = recipients.iter().map(|key| key as &dyn age::Recipient);
    let mut writer = age::Encryptor::with_recipients(recipients)?.wrap_output(Vec::new())?;
    writer.write_all(plaintext)?;
    Ok(writer.finish()?)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    fn generate(directory: &Path, name: &str, options: &str) -> (PathBuf, String) {
        let (file, keygen) = (directory.join(name), Program::new("ssh-keygen"));
        let keygen = keygen.args(["-q", "-N", ""]).args(options.split(' '));
        keygen.arg("-f").arg(&file).output().unwrap();
        let public = public_key(&read(&file.with_extension("pub")).unwrap());
        (file, public.unwrap())
    }

    #[test]
    fn a_pem_key_needs_no_public_file() {
        let directory = tempfile::tempdir().unwrap();
        for (name, options) in [
            ("rsa", "-t rsa -b 2048 -m PEM"),
            ("ec", "-t ecdsa -m PKCS8"),
        ] {
            let (file, public) = generate(directory.path(), name, options);
            let found = (public, Some(file.clone()), false);
            assert_eq!(named(file.with_extension("pub")).unwrap(), found);
            fs::remove_file(file.with_extension("pub")).unwrap();
            assert_eq!(named(file).unwrap(), found);
        }
    }

    #[test]
    fn an_unusable_identity_is_refused_with_its_cause() {
        let directory = tempfile::tempdir().unwrap();
        let (file, _) = generate(directory.path(), "key", "-t ed25519");
        let (key, other) = (read(&file).unwrap(), directory.path().join("other"));
        let refused = |value: &Path, cause: &str| {
            let error = named(value.into()).unwrap_err().text();
            assert!(error.contains(cause) && !error.contains("b3Bl"), "{error}");
        };
        refused(&other, "does not exist");
        refused(directory.path(), "a directory");
        refused(key.as_ref(), "instead of a path");
        for (content, cause) in [
            ("\n", "empty file"),
            ("PuTTY-User-Key-File-3: ssh-ed25519\n", "puttygen"),
            ("-----BEGIN ENCRYPTED PRIVATE KEY-----\n", "passphrase"),
            (&key[..80], "damaged"),
            ("Host *\n", "not an ssh key"),
        ] {
            fs::write(&other, content).unwrap();
            refused(&other, cause);
        }
    }

    #[test]
    fn what_ssh_refuses_is_named_and_the_advice_repairs_it() {
        let directory = tempfile::tempdir().unwrap();
        let (file, _) = generate(directory.path(), "key", "-t ed25519");
        let key = read(&file).unwrap();
        let is_usable = || {
            let keygen = Program::new("ssh-keygen").args(["-y", "-P", "", "-f"]);
            keygen.arg(&file).output().is_ok()
        };
        for (content, mode, cause) in [
            (key.clone(), 0o644, "other users"),
            (key.replace('\n', "\r\n"), 0o600, "CRLF"),
            (key.trim().to_owned(), 0o600, "line break"),
            (key.replace('\n', " "), 0o600, "laid out"),
        ] {
            fs::write(&file, content).unwrap();
            fs::set_permissions(&file, fs::Permissions::from_mode(mode)).unwrap();
            let (found, hint) = refusal_by_ssh(&file).unwrap();
            assert!(found.contains(cause), "{found}");
            if let Some(command) = hint.split('`').nth(1) {
                Program::new("sh").args(["-c", command]).output().unwrap();
                assert!(is_usable() && refusal_by_ssh(&file).is_none(), "{hint}");
            }
        }
    }
}
