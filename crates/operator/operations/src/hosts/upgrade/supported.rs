//! Refuses a stage whose hosts are older than this release supports.

use anyhow::anyhow;
use hive_repository::request::Request;
use hive_site::Host;

use crate::error::{CommandError, Result};
use crate::repository::{RequestError, call_each};
use crate::site::phase_context::Context;

/// Fails if one of `hosts` runs a release before 0.5.0. Hosts do not report their release, but only those lack this
/// request.
pub(crate) fn require<'a>(
    context: &Context<'_>,
    hosts: impl Iterator<Item = &'a Host>,
) -> Result<()> {
    let responses = call_each(&context.private, hosts, &Request::PendingRollback(()));
    check(responses.into_iter().filter_map(Result::err))
}

fn check(errors: impl Iterator<Item = RequestError>) -> Result<()> {
    let old = Vec::from_iter(errors.filter_map(|error| match error {
        RequestError::Unsupported(host) | RequestError::Outdated(host) => Some(host),
        RequestError::Unreachable(..) | RequestError::Failed(..) => None,
    }));
    if old.is_empty() {
        return Ok(());
    }
    let error = anyhow!(
        "the image of {} is from a release before hive 0.5.0",
        old.join(", ")
    );
    Err(CommandError::from(error).hint("run `hive apply --upgrade` with hive 0.5.0 first"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_hosts_that_lack_the_request_are_refused() {
        let current = || {
            [
                RequestError::Unreachable("a".into(), "no route".into()),
                RequestError::Failed("b".into(), "run this on the repository host".into()),
            ]
        };
        assert!(check(current().into_iter()).is_ok());
        let old = [
            RequestError::Outdated("c".into()),
            RequestError::Unsupported("d".into()),
        ];
        let error = check(current().into_iter().chain(old)).unwrap_err();
        assert!(
            error
                .last_cause()
                .contains("c, d is from a release before hive 0.5.0")
        );
    }
}
