//! The connection parameters of libpq 18. `--to` has precedence over a service file, and that over the environment.

use super::{service_file, syntax};
use crate::error::Error;
use encoding_rs::Encoding;
use std::{
    collections::BTreeMap,
    ffi::{OsStr, OsString},
    fmt::Display,
    fs, io,
    os::unix::ffi::{OsStrExt, OsStringExt},
    path::{Path, PathBuf},
};

/// Looks up an environment variable.
pub(super) type Environment<'a> = &'a dyn Fn(&str) -> Option<OsString>;

/// Each parameter, with its environment variable if it has one.
const PARAMETERS: [(&str, &str); 50] = [
    ("application_name", "PGAPPNAME"),
    ("channel_binding", "PGCHANNELBINDING"),
    ("client_encoding", "PGCLIENTENCODING"),
    ("connect_timeout", "PGCONNECT_TIMEOUT"),
    ("dbname", "PGDATABASE"),
    ("fallback_application_name", ""),
    ("gssdelegation", "PGGSSDELEGATION"),
    ("gssencmode", "PGGSSENCMODE"),
    ("gsslib", "PGGSSLIB"),
    ("host", "PGHOST"),
    ("hostaddr", "PGHOSTADDR"),
    ("keepalives", ""),
    ("keepalives_count", ""),
    ("keepalives_idle", ""),
    ("keepalives_interval", ""),
    ("krbsrvname", "PGKRBSRVNAME"),
    ("load_balance_hosts", "PGLOADBALANCEHOSTS"),
    ("max_protocol_version", "PGMAXPROTOCOLVERSION"),
    ("min_protocol_version", "PGMINPROTOCOLVERSION"),
    ("oauth_client_id", ""),
    ("oauth_client_secret", ""),
    ("oauth_issuer", ""),
    ("oauth_scope", ""),
    ("options", "PGOPTIONS"),
    ("passfile", "PGPASSFILE"),
    ("password", "PGPASSWORD"),
    ("port", "PGPORT"),
    ("replication", ""),
    ("require_auth", "PGREQUIREAUTH"),
    ("requirepeer", "PGREQUIREPEER"),
    ("scram_client_key", ""),
    ("scram_server_key", ""),
    ("service", "PGSERVICE"),
    ("ssl_max_protocol_version", "PGSSLMAXPROTOCOLVERSION"),
    ("ssl_min_protocol_version", "PGSSLMINPROTOCOLVERSION"),
    ("sslcert", "PGSSLCERT"),
    ("sslcertmode", "PGSSLCERTMODE"),
    ("sslcompression", "PGSSLCOMPRESSION"),
    ("sslcrl", "PGSSLCRL"),
    ("sslcrldir", "PGSSLCRLDIR"),
    ("sslkey", "PGSSLKEY"),
    ("sslkeylogfile", ""),
    ("sslmode", "PGSSLMODE"),
    ("sslnegotiation", "PGSSLNEGOTIATION"),
    ("sslpassword", ""),
    ("sslrootcert", "PGSSLROOTCERT"),
    ("sslsni", "PGSSLSNI"),
    ("target_session_attrs", "PGTARGETSESSIONATTRS"),
    ("tcp_user_timeout", ""),
    ("user", "PGUSER"),
];

/// Parameters that the mirror does not act on. Each has the values that are harmless then, and the reason why all
/// others are refused. It also does not act on `client_encoding`, `sslcompression` and the details of GSSAPI.
const LIMITED: [(&str, &[&str], &str); 12] = [
    ("gssencmode", &["disable", "prefer"], "the mirror has no GSSAPI; encrypt with sslmode=verify-full"),
    ("max_protocol_version", &["3.0", "3.2", "latest"], "it must be 3.0, 3.2 or latest"),
    ("min_protocol_version", &["3.0"], "the mirror uses version 3.0 of the protocol"),
    ("oauth_client_id", &[], "the mirror does not support OAuth"),
    ("oauth_client_secret", &[], "the mirror does not support OAuth"),
    ("oauth_issuer", &[], "the mirror does not support OAuth"),
    ("oauth_scope", &[], "the mirror does not support OAuth"),
    ("replication", &["0", "false", "no", "off"], "the mirror needs an ordinary connection"),
    ("scram_client_key", &[], "the mirror does not support it; use a password"),
    ("scram_server_key", &[], "the mirror does not support it; use a password"),
    ("sslkeylogfile", &[], "the mirror does not log the keys of TLS"),
    (
        "target_session_attrs",
        &["any", "read-write", "primary", "prefer-standby"],
        "the mirror needs a server that accepts writes; set it to read-write",
    ),
];

pub(super) struct Settings {
    values: BTreeMap<&'static str, Value>,
    home: Option<PathBuf>,
    /// A source has `sslmode` under that name. The older names only ask for TLS, and do not waive its checks.
    pub names_sslmode: bool,
}

struct Value {
    bytes: Vec<u8>,
    /// The place where it was set, such as `--to` or `PGHOST`.
    source: String,
}

impl Settings {
    pub fn collect(to: &str, environment: Environment<'_>) -> Result<Self, Error> {
        let variable = |name: &str| environment(name).filter(|value| !value.is_empty());
        let home = variable("HOME").map(PathBuf::from);
        let mut settings = Self { values: BTreeMap::new(), home, names_sslmode: false };
        settings.add_missing(syntax::parse(to)?, "--to")?;
        let from_environment = || Some(variable("PGSERVICE")?.to_string_lossy().into_owned());
        if let Some(service) = settings.text("service").or_else(from_environment) {
            let (parameters, file) = service_file::find(&service, &variable)?;
            settings.add_missing(parameters, &file.display().to_string())?;
        }
        let variables = PARAMETERS.into_iter().chain([("requiressl", "PGREQUIRESSL")]);
        for (name, source) in variables.filter(|(_, source)| !source.is_empty()) {
            if let Some(value) = variable(source) {
                settings.add_missing(vec![(name.into(), value.into_vec())], source)?;
            }
        }
        for (name, harmless, reason) in LIMITED {
            if settings.text(name).is_some_and(|value| !harmless.contains(&value.to_lowercase().as_str())) {
                return Err(settings.refuse(name, reason));
            }
        }
        Ok(settings)
    }

    /// An empty value counts as none, but it hides those of later sources.
    pub fn bytes(&self, name: &str) -> Option<&[u8]> {
        assert!(PARAMETERS.iter().any(|(known, _)| *known == name), "{name} is a parameter");
        self.values.get(name).map(|value| value.bytes.as_slice()).filter(|bytes| !bytes.is_empty())
    }

    pub fn text(&self, name: &str) -> Option<String> {
        self.bytes(name).map(|bytes| String::from_utf8_lossy(bytes).into_owned())
    }

    pub fn path(&self, name: &str) -> Option<PathBuf> {
        self.bytes(name).map(|bytes| OsStr::from_bytes(bytes).into())
    }

    /// The path of a file in the user's home directory.
    pub fn in_home(&self, file: &str) -> Option<PathBuf> {
        Some(self.home.as_ref()?.join(file))
    }

    /// A negative number counts as 0.
    pub fn number(&self, name: &str) -> Result<Option<u32>, Error> {
        let Some(text) = self.text(name) else { return Ok(None) };
        let number: i32 = text.trim().parse().map_err(|_| self.refuse(name, "it must be a whole number"))?;
        Ok(Some(u32::try_from(number).unwrap_or(0)))
    }

    /// An empty value is refused, because it would hide a demand of the environment.
    pub fn choice(&self, name: &str, choices: &[&'static str]) -> Result<Option<&'static str>, Error> {
        let Some(value) = self.values.get(name) else { return Ok(None) };
        let choice = choices.iter().copied().find(|choice| choice.as_bytes() == value.bytes);
        choice.map(Some).ok_or_else(|| self.refuse(name, format!("it must be one of {}", choices.join(", "))))
    }

    /// An error that names the parameter and its source, but not its value.
    pub fn refuse(&self, name: &str, reason: impl Display) -> Error {
        let source = self.values.get(name).map(|value| format!(" in {}", value.source)).unwrap_or_default();
        Error::Usage(format!("{name}{source} cannot be used: {reason}"))
    }

    /// Adds the parameters that no earlier source has set. Within one source, the last value counts.
    fn add_missing(&mut self, parameters: syntax::Parameters, source: &str) -> Result<(), Error> {
        let mut values: BTreeMap<&'static str, Value> = BTreeMap::new();
        let mut follows_password = false;
        for (name, bytes) in parameters {
            self.names_sslmode |= name == "sslmode";
            let mode = values.get("sslmode").map(|mode| mode.bytes.as_slice());
            // These are older names. They never weaken `sslmode`.
            let (name, bytes) = match (name.as_str(), bytes.as_slice()) {
                ("ssl", b"true") | ("requiressl", [b'1', ..]) => {
                    ("sslmode", mode.filter(|mode| mode.starts_with(b"verify")).unwrap_or(b"require").to_vec())
                }
                ("requiressl", b"0" | b"") => continue,
                ("keepalives_retries", _) => ("keepalives_count", bytes),
                (name, _) => (name, bytes),
            };
            let Some((known, _)) = PARAMETERS.into_iter().find(|(known, _)| *known == name) else {
                // Such a name may be the rest of a password with a space or an ampersand.
                let shown = if follows_password { "after the password".into() } else { format!("{name:?}") };
                return Err(Error::Usage(format!("the parameter {shown} in {source} is unknown; remove it")));
            };
            if bytes.contains(&0) {
                return Err(Error::Usage(format!("{known} in {source} cannot be used: it contains a zero byte")));
            }
            follows_password = known.ends_with("password");
            values.insert(known, Value { bytes, source: source.into() });
        }
        for (name, value) in values {
            self.values.entry(name).or_insert(value);
        }
        Ok(())
    }
}

/// Reads one of libpq's files. Only a file with a byte order mark is decoded, because a password need not be UTF-8, and a
/// key may be in DER.
pub(super) fn read_file(file: &Path) -> io::Result<Vec<u8>> {
    let bytes = fs::read(file)?;
    let Some((encoding, _)) = Encoding::for_bom(&bytes) else { return Ok(bytes) };
    Ok(encoding.decode(&bytes).0.into_owned().into_bytes())
}
