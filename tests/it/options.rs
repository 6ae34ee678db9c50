//! The options of a node agree with the files that come with it. `tests/docs/manual/run` checks that each is explained.

mod shipped;
