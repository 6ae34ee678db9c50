//! The options of a node agree with the files that come with it. `tests/manual/run` checks that each is explained.

mod shipped;
