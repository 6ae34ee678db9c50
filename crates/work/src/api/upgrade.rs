//! RELEASED-IS-FOREVER: requests that an older protocol cannot express wait for the end of a rolling upgrade.

use crate::{dispatcher::UPGRADED_PROTOCOL, schedules::request::PutSchedule};
use quorate_http::{
    Api,
    problem::{Code, Problem},
};

const RETRY_SECONDS: u32 = 5;
/// The protocol version of builds that read cron ranges which wrap.
const WRAPPING_PROTOCOL: u16 = 4;

/// Refuses a request while a member has an older version. `what` names the feature.
pub fn require(api: &Api, what: &str) -> Result<(), Problem> {
    require_protocol(api, what, UPGRADED_PROTOCOL)
}

/// Like [`require`], if a range of a cron expression wraps. An older owner would end such a schedule.
pub fn require_for_cron(api: &Api, schedule: &PutSchedule) -> Result<(), Problem> {
    match schedule.has_wrapping_range() {
        true => require_protocol(api, "a cron range that wraps", WRAPPING_PROTOCOL),
        false => Ok(()),
    }
}

/// Like [`require`], if a new task has a `key`.
pub fn require_for_key(api: &Api, key: Option<&str>) -> Result<(), Problem> {
    key.map_or(Ok(()), |_| require(api, "the `key` of a task"))
}

/// Like [`require`], for a feature of a later protocol.
pub fn require_protocol(api: &Api, what: &str, needed: u16) -> Result<(), Problem> {
    if api.cluster.common_protocol() >= needed {
        return Ok(());
    }
    Err(refusal(what, needed, api.cluster.members().into_iter().map(|member| (member.name, member.protocol))))
}

/// `members` have their names and protocols. The protocol of a member without a link is unknown.
fn refusal(what: &str, needed: u16, members: impl Iterator<Item = (String, Option<u16>)>) -> Problem {
    let behind = members.filter(|(_, protocol)| protocol.is_none_or(|protocol| protocol < needed));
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
        let detail = refusal("`purge`", 3, members.into_iter()).detail;
        assert_eq!(detail, "`purge` needs the new version on all nodes; not known to run it: n2, n3");
    }
}
