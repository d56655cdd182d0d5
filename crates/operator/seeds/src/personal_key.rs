//! The ssh key of the operator who runs the command, and age encryption to such keys.

use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::path::{Path, PathBuf};

use age::ssh::Identity;
use anyhow::{Context as _, anyhow};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hive_access::operators::{Operator, can_decrypt, public_key, take_string};
use hive_system::Program;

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
fn parse_openssh(text: &str) -> Option<(String, bool)> {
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

fn in_file(path: &Path) -> Option<Candidate> {
    let text = read(path).filter(|text| text.contains("PRIVATE KEY"))?;
    let (public, has_passphrase) = parse_openssh(&text).or_else(|| {
        let public = public_key(&read(&path.with_added_extension("pub"))?)?;
        Some((public, text.contains("ENCRYPTED")))
    })?;
    Some((
        public,
        Some(std::path::absolute(path).ok()?),
        has_passphrase,
    ))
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
        let public = || Some((public_key(&read(&path)?)?, None, false));
        // The value is not quoted, since it may be the key itself.
        let found = in_file(&path)
            .or_else(public)
            .with_context(|| format!("{VARIABLE} is not the path of a readable ssh key file"))?;
        return Ok(vec![found]);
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

    /// Fails if ssh would have to ask for its passphrase, which it cannot do for each of hive's connections.
    pub fn require_unlocked(&self) -> Result<()> {
        match self
            .file
            .as_ref()
            .filter(|_| self.has_passphrase && !in_agent().contains(&self.public))
        {
            None => Ok(()),
            Some(file) => {
                let error = anyhow!(
                    "{} has a passphrase and is not in ssh-agent",
                    file.display()
                );
                Err(CommandError::from(error).hint(format!("run `ssh-add {}`", file.display())))
            }
        }
    }

    pub(crate) fn decrypt(&self, ciphertext: &[u8]) -> Result<Vec<u8>> {
        let file = self.file.as_ref().context("the key is only in ssh-agent")?;
        let text = fs::read_to_string(file)?.trim().to_owned() + "\n";
        let identity = Identity::from_buffer(text.as_bytes(), None);
        let identity = match identity.with_context(|| format!("reading {}", file.display()))? {
            Identity::Encrypted(key) => {
                let key = key.decrypt(passphrase(file)?.into());
                key.map_err(|_| anyhow!("wrong passphrase for {}", file.display()))?
                    .into()
            }
            Identity::Unsupported(_) => {
                let error = anyhow!("age cannot use the format or cipher of {}", file.display());
                return Err(CommandError::from(error).hint(format!(
                    "convert it with `ssh-keygen -p -f {}`",
                    file.display()
                )));
            }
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
