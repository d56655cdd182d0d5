//! Bounds on the time, memory and stack that one template may use.
//!
//! The counters are per thread because evaluation re-enters through the caller's [`crate::Variables`].

use std::cell::Cell;

use minijinja::machinery::{Token, tokenize};
use minijinja::syntax::SyntaxConfig;

use crate::python::value;
use crate::{Error, ErrorKind, LazyMap, Value};

/// Statements, expressions and loop iterations per template, included files counted in.
const MAX_STEPS: usize = 5_000_000;
/// Producing this many bytes costs one step.
const BYTES_PER_STEP: usize = 64;
const MAX_BYTES: usize = 16 << 20;
/// The nominal size of a list item or mapping entry, without its text.
pub(crate) const ITEM_BYTES: usize = 8;
/// Nesting of values, and of statements and expressions across variables, macros and files.
const MAX_DEPTH: usize = 400;
/// The parser nests its tree once per operator or `elif`, and has no limit of its own for that.
const MAX_OPERATORS: usize = 1000;

thread_local! {
    static STEPS: Cell<usize> = const { Cell::new(0) };
    static DEPTH: Cell<usize> = const { Cell::new(0) };
}

fn exceeded(message: String, next_step: &str) -> Error {
    Error::new(ErrorKind::Operation, message).with_next_step(next_step)
}

fn too_deep() -> Error {
    exceeded(
        format!("the template or its value is nested more than {MAX_DEPTH} levels deep"),
        "split long expressions, and check for a file or value that includes itself",
    )
}

/// Gives `run` its own step budget, so that a variable's value does not depend on what uses it.
pub(crate) fn with_budget<T>(run: impl FnOnce() -> T) -> T {
    let outer = STEPS.replace(0);
    let result = run();
    STEPS.set(outer);
    result
}

/// Charges steps to the current template.
pub(crate) fn charge(steps: usize) -> Result<(), Error> {
    let total = STEPS.get().saturating_add(steps);
    STEPS.set(total);
    if total > MAX_STEPS {
        return Err(exceeded(
            format!("the template takes more than {MAX_STEPS} steps"),
            "reduce the number of loop iterations",
        ));
    }
    Ok(())
}

/// One level of nesting, held until dropped.
pub(crate) struct Level;

impl Level {
    /// Enters a statement or expression, which costs one step.
    pub fn enter() -> Result<Self, Error> {
        charge(1)?;
        if DEPTH.get() >= MAX_DEPTH {
            return Err(too_deep());
        }
        DEPTH.set(DEPTH.get() + 1);
        Ok(Self)
    }
}

impl Drop for Level {
    fn drop(&mut self) {
        DEPTH.set(DEPTH.get() - 1);
    }
}

/// Rejects an oversized result. Operations that multiply sizes call this before they allocate.
pub(crate) fn check_size(bytes: usize) -> Result<(), Error> {
    if bytes > MAX_BYTES {
        return Err(exceeded(
            format!("the value is larger than {} MiB", MAX_BYTES >> 20),
            "keep large data in a volume or an image instead of a variable",
        ));
    }
    Ok(())
}

/// Checks the size and depth of a new value and charges for it.
pub(crate) fn check_value(value: &Value) -> Result<(), Error> {
    let mut bytes = 0;
    measure(value, 0, &mut bytes)?;
    charge(1 + bytes / BYTES_PER_STEP)
}

/// Counts shared parts each time they occur, as printing the value would.
fn measure(found: &Value, depth: usize, bytes: &mut usize) -> Result<(), Error> {
    *bytes += ITEM_BYTES + found.as_str().map_or(0, str::len);
    check_size(*bytes)?;
    if found.as_object().is_none() || found.downcast_object_ref::<LazyMap>().is_some() {
        return Ok(());
    }
    if depth > MAX_DEPTH {
        return Err(too_deep());
    }
    let is_map = value::is_map(found);
    for item in found.try_iter().into_iter().flatten() {
        measure(&item, depth + 1, bytes)?;
        if is_map && let Some(entry) = value::entry(found, &item)? {
            measure(&entry, depth + 1, bytes)?;
        }
    }
    Ok(())
}

/// Rejects source text whose syntax tree could overflow the stack.
pub(crate) fn check_source(text: &str, syntax: &SyntaxConfig) -> Result<(), Error> {
    check_size(text.len())?;
    if text.len() <= MAX_OPERATORS {
        return Ok(());
    }
    let (mut operators, mut branches, mut starts_item) = (0, 0, true);
    for (token, span) in tokenize(text, false, syntax.clone()).map_while(Result::ok) {
        match token {
            Token::VariableStart | Token::BlockStart => operators = 0,
            Token::Ident("elif") => branches += 1,
            Token::BracketOpen | Token::ParenOpen if !starts_item => operators += 1,
            Token::Ident("and" | "or" | "not" | "if" | "in" | "is")
            | Token::Plus
            | Token::Minus
            | Token::Mul
            | Token::Div
            | Token::FloorDiv
            | Token::Pow
            | Token::Mod
            | Token::Dot
            | Token::Tilde
            | Token::Pipe => operators += 1,
            _ => {}
        }
        starts_item = matches!(token, Token::Comma | Token::Colon);
        if operators > MAX_OPERATORS || branches > MAX_DEPTH {
            let message = format!(
                "the template has more than {MAX_OPERATORS} operators in one tag or {MAX_DEPTH} `elif` branches"
            );
            let range = span.start_offset as usize..span.end_offset as usize;
            return Err(exceeded(message, "split it into several variables").with_range(range));
        }
    }
    Ok(())
}
