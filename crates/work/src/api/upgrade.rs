//! RELEASED-IS-FOREVER: requests that protocol 2 cannot express wait for the end of a rolling upgrade.

use crate::dispatcher::{UPGRADED_PROTOCOL, is_upgraded};
use quorate_http::{
    Api,
    problem::{Code, Problem},
};

const RETRY_SECONDS: u32 = 5;

/// Refuses a request while a member has an older version. `what` names the feature.
pub fn require(api: &Api, what: &str) -> Result<(), Problem> {
    match is_upgraded(&api.cluster) {
        true => Ok(()),
        false => Err(refusal(what, api.cluster.members().into_iter().map(|member| (member.name, member.protocol)))),
    }
}

/// Like [`require`], if a new task has a `key`.
pub fn require_for_key(api: &Api, key: Option<&str>) -> Result<(), Problem> {
    key.map_or(Ok(()), |_| require(api, "the `key` of a task"))
}

/// `members` have their names and protocols. The protocol of a member without a link is unknown.
fn refusal(what: &str, members: impl Iterator<Item = (String, Option<u16>)>) -> Problem {
    let behind = members.filter(|(_, protocol)| protocol.is_none_or(|protocol| protocol < UPGRADED_PROTOCOL));
    let names: Vec<_> = behind.map(|(name, _)| name).collect();
    let detail = format!("{what} needs the new version on all nodes; not known to run it: {}", names.join(", "));
    Problem::new(Code::Upgrading, detail).retry_after(RETRY_SECONDS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusal_names_old_and_unreached_members() {
        let members = [("n1", Some(3)), ("n2", Some(2)), ("n3", None)].map(|(name, protocol)| (name.into(), protocol));
        let detail = refusal("`purge`", members.into_iter()).detail;
        assert_eq!(detail, "`purge` needs the new version on all nodes; not known to run it: n2, n3");
    }
}
