//! Variables of the predecessor's hosts that change nothing here. Whoever sets one is told what does it instead.

use super::layers::Variables;
use crate::yaml::report::Report;

/// The variable, and what to do in its place.
pub(super) const VARIABLES: &[(&str, &str)] = &[
    (
        "hive_private_ip",
        "give the addresses of a stage's hosts in its `ip_address_list`",
    ),
    ("hive_admin_group", ACCOUNT),
    ("hive_admin_uid", ACCOUNT),
    ("hive_admin_gid", ACCOUNT),
    ("hive_ca_cert", AUTHORITY),
    ("hive_ca_key", AUTHORITY),
    ("hive_valid_in", AUTHORITY),
    ("hive_sub_prefix", AUTHORITY),
    (
        "hive_partition_label",
        "hive uses only GPT; convert or empty a disk that has an MS-DOS partition table",
    ),
    (
        "hive_selinux",
        "hosts run Debian, where AppArmor confines containers",
    ),
    (
        "hive_yum_url",
        "set `mirror` in the hive definition to a Debian mirror",
    ),
    ("hive_zabbix_server_tag", ZABBIX_VERSION),
    ("hive_zabbix_web_tag", ZABBIX_VERSION),
    ("hive_zabbix_template", ZABBIX_OBJECTS),
    ("hive_zabbix_hive_names", ZABBIX_OBJECTS),
    ("hive_private_key_path", KEY),
    ("hive_public_key_path", KEY),
];

const ACCOUNT: &str = "create accounts with fixed IDs in `hive_users` and `hive_user_groups`";
const AUTHORITY: &str = "to use your own CA, copy it to `cacert.pem` and `cakey.pem` in `.hive/STAGE/ca` before the first bake";
const ZABBIX_VERSION: &str = "hive.lock pins Zabbix; update it with `hive lock --update`";
const ZABBIX_OBJECTS: &str = "add templates and hosts in Zabbix (`hive ssh -z`)";
const KEY: &str =
    "copy the key pair to `id_rsa` and `id_rsa.pub` in `.hive/STAGE`, which are taken";

/// Warns of each such variable where a file sets it.
pub(crate) fn warn(files: &Variables, report: &mut Report<'_>) {
    for entry in files.all() {
        if let Some((key, instead)) = VARIABLES.iter().find(|(key, _)| *key == entry.key) {
            let what = format!("`{key}` has no effect on hosts; only templates see it");
            report.warn(entry.place, what, *instead);
        }
    }
}
