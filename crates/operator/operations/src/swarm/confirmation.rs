//! Asking a person before something that can't be taken back.

use std::io::{self, BufRead, IsTerminal, Write};

use crate::error::{CommandError, Result, Usage};
use crate::invocation::args::Global;
use crate::output;

/// Says what will happen, and goes on only when the person types `word`, or gave `--yes`.
///
/// # Errors
/// Something else was typed, or nobody is there to ask and `--yes` was not given; nothing was done then.
pub fn ask(global: &Global, consequence: &str, word: &str, yes: bool) -> Result<()> {
    output::say(consequence);
    if yes {
        return Ok(());
    }
    if !io::stdin().is_terminal() {
        return Err(CommandError::from(Usage(
            "confirmation is required, but there is no terminal".into(),
        ))
        .hint("review the message above, then pass `--yes` to confirm"));
    }
    eprint!("Type `{word}` to continue: ");
    io::stderr().flush()?;
    let mut typed = String::new();
    io::stdin().lock().read_line(&mut typed)?;
    if typed.trim() == word {
        // The machine may have slept at the prompt.
        return crate::swarm::claim::before_change(global);
    }
    Err(Usage("not confirmed, and nothing was done".into()).into())
}

/// Like [`ask`], on another thread, so that Ctrl-C still works.
pub async fn ask_async(global: &Global, consequence: &str, word: &str, yes: bool) -> Result<()> {
    let (global, consequence, word) = (global.clone(), consequence.to_owned(), word.to_owned());
    tokio::task::spawn_blocking(move || ask(&global, &consequence, &word, yes)).await?
}
