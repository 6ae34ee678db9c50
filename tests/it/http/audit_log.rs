//! The lines of the audit log.
