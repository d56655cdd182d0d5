//! Keeps instance types and the image on the stage's CPU architecture.

use std::collections::BTreeSet;
use std::fmt;

use anyhow::{Result, ensure};
use hive_builder::bake::record::Record;
use hive_inventory::architecture::Architecture;

use super::Cloud;
use super::resource::{Kind, Observed, Property};
use super::spec::{Machine, Spec};

/// An instance type cannot boot the stage's image.
#[derive(Debug)]
struct WrongArchitecture {
    subject: String,
    expected: Architecture,
    example: &'static str,
}

impl fmt::Display for WrongArchitecture {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} is not {}; choose one such as {}, or change `image.architecture`",
            self.subject,
            self.expected.instruction_set(),
            self.example
        )
    }
}

impl Spec<'_> {
    pub(crate) fn architecture(&self) -> Architecture {
        self.stage.image.architecture
    }

    /// Refuses the instance type `subject` unless it `matches`. The message suggests one of the examples.
    pub(crate) fn require_architecture(
        &self,
        matches: bool,
        subject: String,
        [amd64, arm64]: [&'static str; 2],
    ) -> Result<()> {
        let expected = self.architecture();
        ensure!(
            matches,
            WrongArchitecture {
                subject,
                expected,
                example: expected.select(amd64, arm64)
            }
        );
        Ok(())
    }
}

impl Cloud<'_> {
    /// Refuses an image that was baked before the architecture was changed.
    pub(super) fn check_baked_architecture(&self) -> Result<()> {
        let record = Record::load(&self.local.context.images());
        record.map_or(Ok(()), |record| {
            record.check_architecture(self.spec.architecture())
        })
    }

    /// Refuses to change or add instances while one has the other architecture. The types in `checked` are known to match.
    pub(super) fn check_existing_architecture<'a>(
        &self,
        observed: &'a Observed,
        mut checked: BTreeSet<&'a str>,
    ) -> Result<()> {
        for instance in observed.all(Kind::Instance) {
            if let Ok(machine) = self.spec.machine(&instance.name)
                && let Some(instance_type) = instance.get(Property::InstanceType)
                && checked.insert(instance_type)
                && let Err(error) = self.api.check(&Machine {
                    instance_type,
                    ..*machine
                })
            {
                // A type that is no longer offered must not prevent the change to another.
                ensure!(
                    !error.is::<WrongArchitecture>(),
                    "host {} has the type {instance_type}, which is not {}; a stage cannot change its architecture, so restore `image.architecture` and `instance_type`",
                    instance.name,
                    self.spec.architecture()
                );
            }
        }
        Ok(())
    }
}
