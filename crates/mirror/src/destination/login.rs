//! Logs in over an open connection, and finds out what kind of server is behind it.

use super::{
    Connection,
    hosts::Host,
    password_file,
    settings::Settings,
    wire::{AsItIs, Forbidden, Transport, Wire},
};
use crate::error::{Error, Setback};
use std::{
    path::PathBuf,
    sync::{Arc, OnceLock},
};
use tokio_postgres::{
    Client, Config,
    config::{ChannelBinding, SslMode, SslNegotiation},
};

pub(super) struct Login {
    config: Config,
    user: String,
    pub database: String,
    password_file: Option<PathBuf>,
    forbidden: Forbidden,
}

impl Login {
    pub fn new(settings: &Settings) -> Result<Self, Error> {
        let user = settings.text("user").or_else(|| whoami::username().ok());
        let user = user.ok_or_else(|| settings.refuse("user", "it is not set, and this process has no user name"))?;
        let database = settings.text("dbname").unwrap_or_else(|| user.clone());
        let application = settings.text("application_name").or_else(|| settings.text("fallback_application_name"));
        let mut config = Config::new();
        config.user(&user).dbname(&database).application_name(application.as_deref().unwrap_or("quorate mirror"));
        // With these two, the driver hands the stream to `AsItIs` and asks the server nothing about TLS.
        config.ssl_mode(SslMode::Require).ssl_negotiation(SslNegotiation::Direct);
        config.channel_binding(match settings.choice("channel_binding", &["disable", "prefer", "require"])? {
            Some("disable") => ChannelBinding::Disable,
            Some("require") => ChannelBinding::Require,
            _ => ChannelBinding::Prefer,
        });
        if let Some(options) = settings.text("options") {
            config.options(options);
        }
        if let Some(password) = settings.bytes("password") {
            config.password(password);
        }
        let password_file = settings.path("passfile").or_else(|| settings.in_home(".pgpass"));
        Ok(Self { config, user, database, password_file, forbidden: Forbidden::new(settings)? })
    }

    /// The password file is read for each login, so that a password can be replaced while the mirror runs.
    pub fn password(&self, host: &Host) -> Result<Option<Vec<u8>>, String> {
        match (self.config.get_password(), &self.password_file) {
            (None, Some(file)) => password_file::find(
                file,
                [&host.name_for_password(), &host.port.to_string(), &self.database, &self.user],
            ),
            (password, _) => Ok(password.map(Vec::from)),
        }
    }

    pub async fn log_in(&self, transport: Transport, host: &Host) -> Result<Connection, Setback> {
        let (mut config, password) = (self.config.clone(), self.password(host));
        if let Ok(Some(password)) = &password {
            config.password(password);
        }
        let announced = Arc::new(OnceLock::new());
        let wire = Wire::new(transport, self.forbidden.clone(), announced.clone());
        let (client, connection) = config.connect_raw(wire, AsItIs).await.map_err(|error| match &password {
            Ok(_) => Setback::of_login(&error),
            Err(reason) => Setback::of_login(&error).with_hint(reason),
        })?;
        // The task ends with the client. After an error, the client's requests fail.
        #[expect(clippy::disallowed_methods, reason = "the mirror connects again when its requests fail")]
        tokio::spawn(connection);
        examine(client, announced.get().copied(), format!("{host}/{}", self.database)).await
    }
}

async fn examine(client: Client, announced_pid: Option<i32>, name: String) -> Result<Connection, Setback> {
    let query = "SELECT pg_backend_pid(), current_setting('server_version_num')::int / 10000, \
                 current_setting('transaction_read_only')::boolean";
    let row = client.query_typed_one(query, &[]).await.map_err(|error| Setback::of_login(&error))?;
    let (pid, version, is_read_only): (i32, i32, bool) = (row.try_get(0)?, row.try_get(1)?, row.try_get(2)?);
    if is_read_only {
        return Err(Setback::Down(format!("PostgreSQL at {name} is a standby, or is read-only")));
    }
    // A pool announces an id of its own.
    let pid = announced_pid.filter(|announced| *announced == pid);
    // Behind a pool, the setting would stay with a connection that other clients get.
    if pid.is_some() && version >= 14 {
        client.batch_execute("SET idle_session_timeout TO 0").await?;
    }
    Ok(Connection { client, pid, version, name })
}
