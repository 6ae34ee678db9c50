//! Conditions on the version of an entity.

/// The versions at which a command may take effect. An entity that does not exist has version 0. The default allows all.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Condition {
    /// The version must be one of these, as with `If-Match`.
    pub one_of: Option<Versions>,
    /// The version must be none of these, as with `If-None-Match`.
    pub none_of: Option<Versions>,
}

/// A set of versions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Versions {
    /// Every version of an entity that exists.
    Any,
    /// Exactly these versions.
    Listed(Vec<u64>),
}

impl Condition {
    /// An `if_version` that every existing entity has.
    pub const EXISTS: u64 = u64::MAX - 1;
    /// An `if_version` that no entity has.
    pub const NEVER: u64 = u64::MAX;

    /// True if a command may take effect at this version.
    pub fn holds(&self, version: u64) -> bool {
        self.one_of.as_ref().is_none_or(|versions| versions.contains(version))
            && !self.none_of.as_ref().is_some_and(|versions| versions.contains(version))
    }

    /// The `if_version` that comes closest. It never allows more than the condition. It allows less if the condition
    /// lists several versions, or excludes some.
    pub fn if_version(&self) -> Option<u64> {
        let candidates: &[u64] = match (&self.one_of, &self.none_of) {
            (None, None) => return None,
            (Some(Versions::Any), None) => return Some(Self::EXISTS),
            (Some(Versions::Listed(listed)), _) => listed,
            _ => &[0],
        };
        let allowed = candidates.iter().copied().filter(|version| *version < Self::EXISTS && self.holds(*version));
        Some(allowed.max().unwrap_or(Self::NEVER))
    }

    /// The same condition after a change from version `before` to `after` that does not count as one.
    #[must_use]
    pub fn moved(mut self, before: u64, after: u64) -> Self {
        for versions in [&mut self.one_of, &mut self.none_of] {
            if let Some(Versions::Listed(listed)) = versions {
                listed.retain(|version| *version == before || *version != after);
                listed.iter_mut().filter(|version| **version == before).for_each(|version| *version = after);
            }
        }
        self
    }
}

impl Versions {
    /// True if the version is in the set. `Any` does not contain 0.
    pub fn contains(&self, version: u64) -> bool {
        match self {
            Self::Any => version > 0,
            Self::Listed(listed) => listed.contains(&version),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn if_version_never_allows_more_than_the_condition() {
        let listed = |versions: &[u64]| Some(Versions::Listed(versions.to_vec()));
        let sets =
            [None, Some(Versions::Any), listed(&[]), listed(&[0]), listed(&[1, 2]), listed(&[Condition::EXISTS])];
        for (one_of, none_of) in sets.iter().flat_map(|one| sets.iter().map(move |none| (one.clone(), none.clone()))) {
            let condition = Condition { one_of, none_of };
            for version in 0..4 {
                let is_allowed = match condition.if_version() {
                    None => true,
                    Some(Condition::EXISTS) => version > 0,
                    Some(expected) => version == expected,
                };
                assert!(!is_allowed || condition.holds(version), "{condition:?} at {version}");
            }
        }
    }

    #[test]
    fn moved_condition_judges_the_new_version_like_the_old_one() {
        let one_of = |listed: &[u64]| Condition { one_of: Some(Versions::Listed(listed.to_vec())), none_of: None };
        assert!(one_of(&[1, 4]).moved(4, 5).holds(5));
        assert!(!one_of(&[1, 5]).moved(4, 5).holds(5));
        assert!(one_of(&[4]).moved(4, 4).holds(4));
    }
}
