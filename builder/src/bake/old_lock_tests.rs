//! Locks written by the first release stay usable although the recipe has gained packages.

use std::path::Path;

use super::{BakeRequest, relock};
use crate::cache::Cache;
use crate::lock::Lock;
use crate::progress::Silent;

#[test]
fn an_old_lock_is_accepted_unless_the_inventory_changed() {
    let dir = tempfile::tempdir().unwrap();
    let cache = Cache::open(Some(dir.path())).unwrap();
    let mut request = BakeRequest {
        site: Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures/ee73908"),
        name: "hive.example".into(),
        stage: "private".into(),
        image: Default::default(),
        drbd: Default::default(),
        settings: Default::default(),
        keys: None,
        out: dir.path().into(),
        formats: Vec::new(),
        locked: true,
        offline: true,
    };
    request.image.kernel = hive_inventory::image::KernelFlavour::Cloud;
    assert!(!relock::stale(&request).unwrap().is_empty());
    let lock = relock::lock_for(&request, &cache, &Silent).unwrap();
    assert_eq!(Some(lock), Lock::load(&request.site).unwrap());

    let mut with_locale = request.clone();
    with_locale.image.locale = "ja_JP.UTF-8".into();
    request.image.packages.push("docker-registry".into());
    for changed in [request, with_locale] {
        let error = relock::lock_for(&changed, &cache, &Silent).unwrap_err();
        assert!(error.to_string().contains("private.host"), "{error}");
    }
}
