//! A restore into a cluster whose shared settings differ from those of the backup.
