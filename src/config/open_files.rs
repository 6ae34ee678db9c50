//! Divides the open files of a process between clients and everything else.
//!
//! A node ends if it cannot open the next file of its journal. So some descriptors are reserved for the journal, the
//! state, the other nodes and the gateways, however many connections clients open.

use super::{Error, Loaded, Problem, Source, error::Setting};

const CONNECTIONS: &str = "http.connections_max";
/// The lowest limit on open files with which a node works.
const OPEN_FILES_MIN: u64 = 256;
/// Maximum number of reserved files. Below it, half of all files are reserved.
const RESERVED_MAX: u64 = 4096;

impl Loaded {
    /// Adapts `http.connections_max` to a process that may open `open_files_max` files. The default is lowered; an
    /// explicit value must fit unchanged.
    ///
    /// # Errors
    /// [`Error::Invalid`]: the limit is too low for that value, or for any node.
    pub fn fit_open_files(mut self, open_files_max: u64) -> Result<Self, Error> {
        let raise = "(`ulimit -n`, or `LimitNOFILE=` of its systemd unit)";
        if open_files_max < OPEN_FILES_MIN {
            let what = format!("this process may open {open_files_max} files, and a node needs {OPEN_FILES_MIN}");
            return Err(self.refuse_connections(what, format!("raise the limit {raise}")));
        }
        let (connections, reserved) = (self.config.http.connections_max, reserved(open_files_max));
        let possible = usize::try_from(open_files_max - reserved).unwrap_or(usize::MAX);
        if connections > possible && self.sources.of(CONNECTIONS) != Source::Default {
            let what = format!(
                "this process may open {open_files_max} files, and reserves {reserved} of them for its disk and its peers"
            );
            let needed = connections as u64 + RESERVED_MAX.min(connections as u64);
            let fix = format!("choose at most {possible}, or raise the limit to {needed} {raise}");
            return Err(self.refuse_connections(what, fix));
        }
        if self.sources.of(CONNECTIONS) == Source::Default {
            let in_memory = self.config.runtime().memory_shares().map_or(usize::MAX, |shares| shares.connections());
            self.config.http.connections_max = connections.min(possible).min(in_memory);
        }
        Ok(self)
    }

    fn refuse_connections(&self, what: String, fix: String) -> Error {
        let value = Some(self.config.http.connections_max.to_string());
        let setting = Setting { key: CONNECTIONS.to_owned(), value, source: self.sources.of(CONNECTIONS) };
        Error::Invalid(vec![Problem::new(vec![setting], what, fix)])
    }
}

fn reserved(open_files: u64) -> u64 {
    RESERVED_MAX.min(open_files.div_ceil(2))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Override;

    fn loaded(connections: Option<u64>) -> Loaded {
        let given = connections.map(|connections| Override::new(CONNECTIONS, connections.to_string(), "--set"));
        Loaded::load(None, std::iter::empty(), given).expect("valid")
    }

    #[test]
    fn the_default_fits_any_limit_that_a_node_can_work_with() {
        for (open_files, connections) in [(256, 128), (1024, 512), (8192, 4096), (20_000, 10_000), (u64::MAX, 10_000)] {
            let fitted = loaded(None).fit_open_files(open_files).expect("it is lowered");
            assert_eq!(fitted.config.http.connections_max, connections, "{open_files}");
        }
        let refused = loaded(None).fit_open_files(255).expect_err("too few").to_string();
        assert!(refused.contains("255") && refused.contains("256"), "{refused}");
    }

    #[test]
    fn a_number_of_connections_that_does_not_fit_is_refused_with_both_values() {
        let refused = loaded(Some(2000)).fit_open_files(1024).expect_err("too many").to_string();
        for said in ["`http.connections_max` = 2000 (flag --set)", "1024 files", "at most 512", "limit to 4000"] {
            assert!(refused.contains(said), "{said}: {refused}");
        }
        for (connections, files) in [(128, 256), (2000, 4000), (4096, 8192), (10_000, 14_096)] {
            assert!(loaded(Some(connections)).fit_open_files(files).is_ok(), "{connections}");
            assert!(loaded(Some(connections)).fit_open_files(files - 1).is_err(), "{connections}");
        }
    }
}
