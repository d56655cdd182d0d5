//! `hive schema`: JSON Schemas of inventory files, for editors.

use std::process::ExitCode;

use hive_site::schema::{self, Definition};

use crate::error::Result;
use crate::output;

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(after_help = "hive schema services > services.schema.json\n\
    Then start the definition with: # yaml-language-server: $schema=../services.schema.json")]
pub struct Schema {
    /// Kind of inventory file
    #[arg(value_enum, default_value = "hive")]
    kind: Kind,
}

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
enum Kind {
    /// Stages and hosts (`plugin: hive_inventory`)
    Hive,
    /// Services (`plugin: hive_services`)
    Services,
}

impl Schema {
    /// Prints the schema.
    pub fn run(self) -> Result<ExitCode> {
        let definition = match self.kind {
            Kind::Hive => Definition::Hive,
            Kind::Services => Definition::Services,
        };
        let schema = schema::Schema::of(definition).map_err(anyhow::Error::msg)?;
        output::data(&format!("{:#}\n", schema.json()))?;
        Ok(ExitCode::SUCCESS)
    }
}
