//! The containers that use each volume. The lists are in `/run`, since `hived` may restart while containers run.

use std::fs;
use std::io;
use std::path::PathBuf;

use hive_volumes::driver::users::Users;

use super::error::{Error, Result, removed};
use crate::durable;
use crate::paths::Paths;

pub struct UserLists(PathBuf);

impl UserLists {
    pub fn new(paths: &Paths) -> Self {
        Self(paths.volumes_now.join("users"))
    }

    /// After an error, the volume must not be treated as unused.
    pub fn read(&self, name: &str) -> Result<Users> {
        let path = self.file(name);
        match fs::read_to_string(&path) {
            Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(Users::none()),
            Err(e) => Err(Error::io("reading", &path, e)),
            Ok(text) => Users::read(&text).map_err(|e| Error::io("reading", &path, e)),
        }
    }

    pub fn write(&self, name: &str, users: &Users) -> Result<()> {
        let path = self.file(name);
        let text = serde_json::to_vec(users).map_err(io::Error::from);
        (text.and_then(|text| durable::replace(&path, &text)))
            .map_err(|e| Error::io("updating", &path, e))
    }

    pub fn remove(&self, name: &str) -> Result<()> {
        let path = self.file(name);
        removed(&path, fs::remove_file(&path))
    }

    fn file(&self, name: &str) -> PathBuf {
        self.0.join(format!("{name}.json"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_is_stored_and_a_corrupt_one_is_not_empty() {
        let dir = tempfile::tempdir().unwrap();
        let lists = UserLists::new(&Paths::below(dir.path()));
        assert_eq!(lists.read("web").unwrap().count(), 0);
        let mut users = Users::none();
        users.mounts("a", "1");
        lists.write("web", &users).unwrap();
        assert_eq!(lists.read("web"), Ok(users));
        fs::write(lists.file("web"), "{").unwrap();
        let error = lists.read("web").unwrap_err();
        assert!(error.to_string().contains("web.json"));
    }
}
