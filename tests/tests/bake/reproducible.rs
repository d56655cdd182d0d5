//! The same lock, the same bytes.

use std::fs;

use hive_tests::Site;
use hive_tests::reproducibility::assert_reproducible;

#[test]
fn another_user_elsewhere_without_network_bakes_the_same_bytes() {
    assert_reproducible(&Site::new());
}

#[test]
fn the_first_difference_is_named() {
    let site = Site::baked();
    let image = site.images().join("hive.raw");
    let copy = site.path("copy.raw");
    fs::copy(&image, &copy).unwrap();
    let (a, b) = (
        image.to_str().unwrap().to_owned(),
        copy.to_str().unwrap().to_owned(),
    );
    site.ok(&["bake", "--verify", &a, &b]);
    let length = fs::metadata(&copy).unwrap().len();
    let file = fs::File::options().write(true).open(&copy).unwrap();
    std::os::unix::fs::FileExt::write_all_at(&file, b"\xff\xfe\xfd", length - (64 << 20)).unwrap();
    let told = site.refused(&["bake", "--verify", &a, &b]);
    assert!(told.contains("root-a"), "{told}");
}
