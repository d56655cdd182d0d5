//! The deployer's side of a release, as the gate sees it: heartbeats, and then the outcome.
//!
//! A heartbeat is a space before the outcome's JSON, so that gates which know nothing of it skip it.

use std::io::BufRead;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use crate::history::Outcome;

/// More than the JSON of any outcome.
const MAX_LINE: usize = 256;

enum Message {
    Heartbeat,
    End(Outcome),
}

pub(crate) struct Client {
    messages: Receiver<Message>,
    timeout: Duration,
    /// `None` for a client that sends no heartbeats. sshd ends its session if its machine vanishes.
    last_heartbeat: Option<Instant>,
}

impl Client {
    /// Follows the input that `open` returns. After `timeout` without a heartbeat, the client counts as gone.
    pub fn follow<R: BufRead>(
        open: impl FnOnce() -> R + Send + 'static,
        timeout: Duration,
    ) -> Self {
        let (sender, messages) = mpsc::channel();
        thread::spawn(move || {
            let mut line = Vec::new();
            for byte in open().bytes().map_while(Result::ok) {
                match byte {
                    b' ' if line.is_empty() => drop(sender.send(Message::Heartbeat)),
                    byte if byte == b'\n' || line.len() > MAX_LINE => break,
                    byte => line.push(byte),
                }
            }
            let outcome = serde_json::from_slice(&line).unwrap_or(Outcome::Unfinished);
            sender.send(Message::End(outcome))
        });
        Self {
            messages,
            timeout,
            last_heartbeat: None,
        }
    }

    /// Waits for `duration`. Returns earlier with an outcome if the client has reported one, or is gone.
    pub fn wait(&mut self, duration: Duration) -> Option<Outcome> {
        let end = Instant::now() + duration;
        loop {
            let expiry = self.last_heartbeat.map(|time| time + self.timeout);
            let until = expiry.map_or(end, |expiry| expiry.min(end));
            let left = until.saturating_duration_since(Instant::now());
            match self.messages.recv_timeout(left) {
                Ok(Message::Heartbeat) => self.last_heartbeat = Some(Instant::now()),
                Ok(Message::End(outcome)) => return Some(outcome),
                Err(RecvTimeoutError::Timeout) if expiry != Some(until) => return None,
                Err(_) => return Some(Outcome::Unfinished),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufReader, PipeWriter, Write as _};

    use super::*;

    const SHORT: Duration = Duration::from_millis(50);
    const LONG: Duration = Duration::from_secs(60);

    fn client(input: &[u8], timeout: Duration) -> (Client, PipeWriter) {
        let (reader, mut writer) = std::io::pipe().unwrap();
        writer.write_all(input).unwrap();
        (Client::follow(|| BufReader::new(reader), timeout), writer)
    }

    #[test]
    fn only_a_client_that_has_sent_a_heartbeat_can_time_out() {
        let (mut silent, _open) = client(b"  ", SHORT);
        assert_eq!(silent.wait(LONG), Some(Outcome::Unfinished));
        let (mut old, mut input) = client(b"", SHORT);
        assert_eq!(old.wait(SHORT * 3), None);
        input.write_all(b"\"failed\"\n").unwrap();
        assert_eq!(old.wait(LONG), Some(Outcome::Failed));
    }

    #[test]
    fn heartbeats_precede_the_outcome_or_the_end_of_the_input() {
        let line = "   \"succeeded\"\n";
        let (mut finished, _open) = client(line.as_bytes(), LONG);
        assert_eq!(finished.wait(LONG), Some(Outcome::Succeeded));
        // As the gate of release 0.3.0 reads it.
        assert_eq!(serde_json::from_str(line).ok(), Some(Outcome::Succeeded));
        let (mut closed, _) = client(b" ", LONG);
        assert_eq!(closed.wait(LONG), Some(Outcome::Unfinished));
    }
}
