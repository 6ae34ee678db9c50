//! Gives the HTTP interface its shares of `node.memory_max`. The runtime divides the rest.

use super::Config;
use quorate_runtime::config::MemoryShares;

impl Config {
    /// Lowers the limits of `[http]` that have their default values.
    pub(crate) fn fit_http_to_memory(&mut self) {
        let Some(shares) = self.runtime().memory_shares() else { return };
        let (http, default) = (&mut self.http, quorate_http::Options::default());
        let bodies = shares.bodies().max(http.body_bytes_max + http.body_bytes_max);
        MemoryShares::lower(&mut http.body_memory_max, default.body_memory_max, bodies);
        MemoryShares::lower(&mut http.import_bytes_max, default.import_bytes_max, shares.import());
        MemoryShares::lower(&mut http.connections_max, default.connections_max, shares.connections());
    }
}

#[cfg(test)]
mod tests {
    use crate::config::{Loaded, Override};
    use bytesize::ByteSize;

    fn loaded(settings: &[(&str, &str)]) -> Loaded {
        let settings = settings.iter().chain(&[("node.memory_max", "256MiB")]);
        Loaded::load(None, std::iter::empty(), settings.map(|(key, value)| Override::new(*key, *value, "--set")))
            .unwrap()
    }

    #[test]
    fn limits_of_http_follow_from_the_memory_unless_they_are_set() {
        let mut config = loaded(&[("http.import_bytes_max", "100MiB")]).config;
        config.fit_http_to_memory();
        let limits = (config.http.body_memory_max, config.http.import_bytes_max, config.http.connections_max);
        assert_eq!(limits, (ByteSize::mib(18), ByteSize::mib(100), 768));
        let mut config = loaded(&[("http.body_bytes_max", "30MiB")]).config;
        config.fit_http_to_memory();
        config.validate().expect("the largest body fits");
    }

    #[cfg(feature = "program")]
    #[test]
    fn connections_fit_both_the_memory_and_the_open_files() {
        let connections = |files| loaded(&[]).fit_open_files(files).unwrap().config.http.connections_max;
        assert_eq!([1024, 8192].map(connections), [512, 768]);
    }
}
