//! The key `image.architecture`, and the settings that only amd64 supports.

use hive_inventory::architecture::Architecture;
use hive_inventory::image::{DrbdModule, DrbdSettings, ImageSettings};
use hive_inventory::options::{HostOptions, SecureBoot};

use crate::Provider;
use crate::yaml::fields::Fields;
use crate::yaml::report::{Place, Report};

/// The value of the key, and where it is written.
#[derive(Clone, Copy)]
pub(crate) struct Selected {
    pub architecture: Architecture,
    place: Place,
}

impl Selected {
    pub fn read(image: &Fields<'_>, report: &mut Report<'_>) -> Option<Self> {
        let names = Architecture::ALL.map(|it| (it.name(), it));
        Some(Self {
            architecture: super::sealed::choice(image, "architecture", &names, report)?,
            place: image.entry("architecture")?.node.place,
        })
    }

    pub fn check(
        self,
        provider: Provider,
        image: &ImageSettings,
        drbd: &DrbdSettings,
        options: &HostOptions,
        report: &mut Report<'_>,
    ) {
        let Self {
            architecture,
            place,
        } = self;
        let amd64_only = [
            (
                provider == Provider::Prepared,
                "the takeover of provider `prepared`",
                "write `provider: kickstart`, and install from the ISO",
            ),
            (
                provider == Provider::Openstack,
                "provider `openstack`",
                "write `architecture: amd64` in that stage",
            ),
            (
                image.suite == "bookworm",
                "Debian 12",
                "write `suite: trixie` under `image`",
            ),
            (
                drbd.module != DrbdModule::Kernel,
                "DRBD 9",
                "write `module: kernel` under `drbd`",
            ),
            (
                options.secure_boot != SecureBoot::Off,
                "Secure Boot",
                "write `secure_boot: False` under `image` in that stage",
            ),
            (
                options.disk_encryption.is_some(),
                "`encryption.disks`",
                "write `encryption: {disks: False}` in that stage",
            ),
        ];
        for (is_used, feature, advice) in amd64_only {
            if is_used && architecture != Architecture::Amd64 {
                report.error(
                    place,
                    format!("{feature} is not supported on {architecture}"),
                    advice,
                );
            }
        }
    }
}
