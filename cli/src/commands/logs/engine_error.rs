//! The error with which Docker ends a log stream. bollard does not know its frame type and passes it on as raw lines.

use bollard::container::LogOutput;
use bollard::models::Node;
use hive_operations::swarm::cluster::tasks::node_name;

const FRAME_TYPE: &[u8] = &[3, 0, 0, 0];
const PREFIX: &str = "Error grabbing logs: ";

/// The bytes from the start of the error frame.
#[derive(Debug, Default)]
pub struct EngineError(Vec<u8>);

impl EngineError {
    /// Keeps `part` if it belongs to the error. For a service with a TTY the error has no frame.
    pub fn absorb(&mut self, part: &LogOutput) -> bool {
        let LogOutput::Console { message } = part else {
            return false;
        };
        let belongs = !self.0.is_empty()
            || message.starts_with(FRAME_TYPE)
            || message.starts_with(PREFIX.as_bytes());
        if belongs {
            self.0.extend_from_slice(message);
        }
        belongs
    }

    /// The error, with host names in place of node IDs.
    pub fn warning(&self, nodes: &[Node]) -> Option<String> {
        let header = if self.0.starts_with(FRAME_TYPE) { 8 } else { 0 };
        let text = String::from_utf8_lossy(self.0.get(header..).filter(|text| !text.is_empty())?);
        let cause = ["following reasons: ", "desc = ", PREFIX]
            .iter()
            .find_map(|marker| text.split_once(marker));
        let mut cause = cause.map_or(&*text, |(_, cause)| cause).trim().to_owned();
        for node in nodes {
            if let Some(id) = &node.id {
                cause = cause.replace(&format!("node {id}"), &format!("host {}", node_name(node)));
            }
        }
        Some(format!("the log is incomplete: {cause}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unavailable_node_becomes_a_warning_that_names_the_host() {
        let nodes = [
            serde_json::from_str(r#"{"ID":"x1","Description":{"Hostname":"p-hive1"}}"#).unwrap(),
        ];
        let text = b"Error grabbing logs: rpc error: code = Unknown desc = warning: incomplete log stream. some logs could not be retrieved for the following reasons: node x1 is not available\n";
        let console = |bytes: &[u8]| LogOutput::Console {
            message: bytes.to_vec().into(),
        };
        // bollard splits at every newline byte, also within the length.
        for header in [&b""[..], b"\x03\0\0\0\0\0\0\xab", b"\x03\0\0\0\0\0\x01\n"] {
            let mut error = EngineError::default();
            assert!(!error.absorb(&console(b"a=b line\n")));
            assert_eq!(error.warning(&nodes), None);
            for part in [header, text]
                .concat()
                .split_inclusive(|byte| *byte == b'\n')
            {
                assert!(error.absorb(&console(part)));
            }
            assert_eq!(
                error.warning(&nodes).unwrap(),
                "the log is incomplete: host p-hive1 is not available"
            );
        }
    }
}
