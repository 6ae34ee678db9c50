//! Copies the feed of a cluster into PostgreSQL: the command `quorate mirror`.
//!
//! ```text
//! nodes ─▶ reader, one per part ─▶ pages ─▶ session ─▶ batch ─▶ one transaction: rows, events, cursors
//! ```
//!
//! | module | contents |
//! |---|---|
//! | `run`, `progress` | starts sessions until the end, waits between them, and reports |
//! | `session` | follows all parts over one connection to the database |
//! | `reader`, `feed` | the loop over the pages of one part, and the requests to the nodes |
//! | `database`, `layout`, `indexes` | the transactions, the tables and views, and the indexes for the views |
//! | `batch`, `json` | pages as rows, and JSON as `jsonb` accepts it |
//! | `destination` | the settings of libpq, and connections to the database |
//!
//! Invariants:
//! - A cursor is stored in the transaction of its page's rows. So each change takes effect once.
//! - Only the mirror that started last can write. The others stand by.
//! - A row that PostgreSQL refuses is set aside, and its earlier version is removed. The other rows go on.
//! - No setting and no prepared statement outlasts its transaction behind a pool.
//! - Text from the cluster reaches PostgreSQL as a parameter or as a quoted name.
//! - No message contains the URL of the database or its password.
//!
//! This crate uses only the HTTP interface of the nodes. Its user documentation is docs/operate/sql.md.

#![warn(missing_docs)]

mod batch;
mod database;
mod destination;
mod error;
mod feed;
mod indexes;
mod json;
mod layout;
mod progress;
mod reader;
mod run;
mod session;

pub use destination::Destination;
pub use error::Error;
pub use feed::{Nodes, WAIT};
pub use run::{Options, run};
