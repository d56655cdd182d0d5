//! Runs sbsigntool and openssl from their locked tool root.

use std::fs::{self, File};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

use super::{CERTIFICATE, KEY, variable};
use crate::bake::{BakeRequest, packages};
use crate::cache::{Cache, Scratch};
use crate::chroot::ToolTask;
use crate::format::guid;
use crate::lock::Lock;
use crate::namespace::{self, Task};
use crate::progress::Progress;
use crate::tools;

/// The time in every signature, for reproducible images.
const SIGNING_TIME: &str = "2025-01-01 00:00:00";

/// Signs with a stage's key.
pub(crate) struct Signer<'a> {
    keys: PathBuf,
    tools: PathBuf,
    work: Scratch,
    program: &'a Path,
    progress: &'a dyn Progress,
}

impl<'a> Signer<'a> {
    /// Prepares the tools, and generates the key pair if the stage has none.
    pub fn open(
        request: &BakeRequest,
        lock: &Lock,
        cache: &Cache,
        program: &'a Path,
        progress: &'a dyn Progress,
    ) -> Result<Self> {
        let signer = Self {
            keys: std::path::absolute(super::key_directory(request))?,
            tools: tools::ensure(request, lock, packages::SIGNING, cache, progress)?,
            work: cache.scratch(packages::SIGNING)?,
            program,
            progress,
        };
        if !signer.keys.exists() {
            signer
                .generate(request)
                .context("generating the Secure Boot key")?;
        }
        for path in [KEY, CERTIFICATE].map(|name| signer.keys.join(name)) {
            ensure!(
                path.is_file(),
                "cannot sign for Secure Boot: {} is missing; restore it from a backup, because enrolled machines accept no other key",
                path.display()
            );
        }
        Ok(signer)
    }

    fn generate(&self, request: &BakeRequest) -> Result<()> {
        let parent = self
            .keys
            .parent()
            .context("the key directory has no parent")?;
        let scratch = Scratch::after_sweep(parent, ".secure-boot-")?;
        let new = scratch.path().join("keys");
        fs::DirBuilder::new().mode(0o700).create(&new)?;
        // A common name has at most 64 characters. RSA-2048 is what all firmware supports.
        let name = format!("hive-{}-{}", request.stage, request.name)
            .replace(|c: char| !c.is_ascii_alphanumeric() && c != '.', "-");
        self.run(&new, &format!(
            "openssl req -x509 -newkey rsa:2048 -sha256 -noenc -days 36500 -subj /CN={name:.64} -keyout /work/{KEY} -out /work/{CERTIFICATE}"
        ))?;
        for name in [KEY, CERTIFICATE, "."] {
            File::open(new.join(name))?.sync_all()?;
        }
        match fs::rename(&new, &self.keys) {
            // A concurrent bake was first.
            Err(_) if self.keys.exists() => return Ok(()),
            other => other?,
        }
        File::open(parent)?.sync_all()?;
        self.progress.warn(&format!(
            "generated a Secure Boot key in {}; back it up, because enrolled machines accept no other key",
            self.keys.display()
        ));
        Ok(())
    }

    /// The certificate in DER form.
    pub fn certificate(&self) -> Result<Vec<u8>> {
        super::certificate(&self.keys)
    }

    /// Returns an EFI program with an Authenticode signature.
    pub fn sign(&self, program: &[u8]) -> Result<Vec<u8>> {
        let command =
            format!("sbsign --key /work/{KEY} --cert /work/{CERTIFICATE} /out/input --output");
        let signed = self.filter(&command, program)?;
        ensure!(
            signed.len() > program.len(),
            "the output of sbsign is truncated; is the disk full?"
        );
        Ok(signed)
    }

    /// The ESP files from which systemd-boot enrolls the certificate as PK, KEK and db.
    pub fn enrollment_files(&self) -> Result<Vec<(String, Vec<u8>)>> {
        let certificate = self.certificate()?;
        let owner = guid::derived("secure boot owner", &certificate);
        let list = self.filter(
            &format!("sbsiglist --type x509 --owner {owner} /out/input --output"),
            &certificate,
        )?;
        let sign = format!(
            "openssl smime -sign -binary -noattr -md sha256 -outform DER -inkey /work/{KEY} -signer /work/{CERTIFICATE} -in /out/input -out"
        );
        let mut files = Vec::new();
        for (name, vendor) in variable::DATABASES {
            let update =
                variable::update(name, vendor, &list, |message| self.filter(&sign, message))?;
            files.push((format!("loader/keys/auto/{name}.auth"), update));
        }
        Ok(files)
    }

    /// Runs a command that reads `/out/input` and ends with the option for its output file.
    fn filter(&self, command: &str, input: &[u8]) -> Result<Vec<u8>> {
        let run = || -> Result<Vec<u8>> {
            fs::write(self.work.path().join("input"), input)?;
            self.run(&self.keys, &format!("{command} /out/output"))?;
            let path = self.work.path().join("output");
            let output = fs::read(&path)?;
            fs::remove_file(path)?;
            Ok(output)
        };
        run().with_context(|| {
            format!(
                "signing with the Secure Boot key in {}",
                self.keys.display()
            )
        })
    }

    /// Runs a command, whose arguments contain no spaces, with `keys` at `/work`.
    fn run(&self, keys: &Path, command: &str) -> Result<()> {
        let words = ["faketime", "-f", SIGNING_TIME]
            .into_iter()
            .chain(command.split(' '));
        let task = ToolTask {
            tools: self.tools.clone(),
            binds: vec![
                (keys.to_owned(), "work".into()),
                (self.work.path().to_owned(), "out".into()),
            ],
            command: words.map(str::to_owned).collect(),
        };
        namespace::run(self.program, &Task::Tool(task), self.progress)
    }
}
