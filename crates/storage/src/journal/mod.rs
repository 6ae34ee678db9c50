//! The journal: one append-only log in segment files, shared by all Raft groups of a node.
//!
//! | module | purpose |
//! |---|---|
//! | `engine` | the work of the journal's writer thread |
//! | `packer`, `record` | the bytes of journal records and blocks, written and read |
//! | `writer`, `segment` | the journal's files, and how they are written |
//! | `reader` | the place of each record in the files |
//! | `index`, `entry_runs` | the record that holds each entry |
//! | `live_entries` | the records that still hold live entries |
//! | `votes_and_marks` | votes and purge marks that outlive old segments |
//! | `extension` | the limits of a journal that is kept longer for an absent node |
//! | `head_file` | the file that detects a lost tail |
//! | `replay` | reads and checks the whole journal at open |

pub(super) mod engine;
pub(super) mod entry_runs;
pub(super) mod extension;
pub(super) mod head_file;
pub(super) mod index;
pub(super) mod live_entries;
pub(super) mod packer;
pub(super) mod reader;
pub(super) mod record;
pub(super) mod replay;
pub(super) mod segment;
pub(super) mod votes_and_marks;
pub(super) mod writer;
