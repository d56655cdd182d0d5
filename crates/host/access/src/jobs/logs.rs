//! Reads a task's output. It is polled, because a followed log neither ends with its task nor survives an election.

use std::io::{self, BufRead, BufReader, Read as _};
use std::time::Duration;

use jiff::Timestamp;

use super::objects::Task;
use hive_docker::Engine;

/// Swarm never completes the response if the task's host has just failed.
const TIMEOUT: Duration = Duration::from_secs(15);
/// Limits of the output that is stored in Raft.
const TAIL_LINES: usize = 50;
const TAIL_BYTES: usize = 4096;

/// How much of one stream has been read.
#[derive(Default)]
pub(super) struct Cursor {
    time: Timestamp,
    /// The messages with exactly that time. The parts of a long line share one.
    count: usize,
}

impl Cursor {
    /// Appends what is new in `stream`, which is `stdout` or `stderr`.
    pub fn read(
        &mut self,
        engine: &Engine,
        task: &Task,
        stream: &str,
        output: &mut Vec<u8>,
    ) -> io::Result<()> {
        let (since, mut known) = (self.time, self.count);
        let query = format!(
            "{stream}=1&since={}.{:09}",
            since.as_second(),
            since.subsec_nanosecond()
        );
        messages(engine, task, &query, |time, text| {
            if time == since && known > 0 {
                known -= 1;
            } else if time >= since {
                self.count = if time == self.time { self.count + 1 } else { 1 };
                self.time = time;
                output.extend_from_slice(text);
            }
        })
    }
}

/// The end of both streams.
pub(super) fn tail(engine: &Engine, task: &Task) -> io::Result<String> {
    let (query, mut all) = (format!("stdout=1&stderr=1&tail={TAIL_LINES}"), Vec::new());
    messages(engine, task, &query, |_, text| all.extend_from_slice(text))?;
    Ok(String::from_utf8_lossy(&all[all.len().saturating_sub(TAIL_BYTES)..]).into_owned())
}

fn messages(
    engine: &Engine,
    task: &Task,
    query: &str,
    mut each: impl FnMut(Timestamp, &[u8]),
) -> io::Result<()> {
    let stream = engine.send(
        &format!("GET /tasks/{}/logs?timestamps=1&{query}", task.id),
        "",
    )?;
    stream.set_read_timeout(TIMEOUT)?;
    let (mut reader, mut head) = (BufReader::new(stream), String::new());
    while reader.read_line(&mut head)? > "\r\n".len() {}
    if head.split(' ').nth(1) != Some("200") {
        return Err(io::Error::other("Docker did not provide the log"));
    }
    while !reader.fill_buf()?.is_empty() {
        let mut header = [0; 8];
        reader.read_exact(&mut header)?;
        let [_, _, _, _, length @ ..] = header;
        let mut frame = vec![0; u32::from_be_bytes(length) as usize];
        reader.read_exact(&mut frame)?;
        let mut parts = frame.splitn(2, |byte| *byte == b' ');
        match parts
            .next()
            .and_then(|time| str::from_utf8(time).ok()?.parse().ok())
        {
            Some(time) => each(time, parts.next().unwrap_or_default()),
            // Docker reports its own errors in frames without a time.
            None => {
                return Err(io::Error::other(
                    String::from_utf8_lossy(&frame).trim().to_owned(),
                ));
            }
        }
    }
    Ok(())
}
