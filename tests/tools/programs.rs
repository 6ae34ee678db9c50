//! The programs that the tests of this target need.

use std::{env, process::Command};

pub const CHROMIUM: Program = Program { name: "chromium", package: "chromium" };
pub const CURL: Program = Program { name: "curl", package: "curl" };
pub const GIT: Program = Program { name: "git", package: "git" };
pub const JQ: Program = Program { name: "jq", package: "jq" };
pub const MOUNT: Program = Program { name: "mount", package: "mount" };
pub const NSENTER: Program = Program { name: "nsenter", package: "util-linux" };
pub const PROMTOOL: Program = Program { name: "promtool", package: "prometheus" };
pub const UNSHARE: Program = Program { name: "unshare", package: "util-linux" };

pub struct Program {
    name: &'static str,
    /// The Debian package that has it.
    package: &'static str,
}

impl Program {
    /// Fails the test if the program is not installed.
    #[track_caller]
    pub fn require(&self) {
        let Self { name, package } = self;
        let is_installed =
            env::split_paths(&env::var_os("PATH").unwrap_or_default()).any(|dir| dir.join(name).is_file());
        assert!(is_installed, "this test needs `{name}`, which is not in PATH (Debian: apt-get install {package})");
    }

    /// A command for the program. Fails the test if it is not installed.
    #[track_caller]
    pub fn command(&self) -> Command {
        self.require();
        Command::new(self.name)
    }
}

#[test]
#[should_panic(expected = "this test needs `no-such-program`, which is not in PATH (Debian: apt-get install none)")]
fn a_missing_program_is_named_with_its_package() {
    Program { name: "no-such-program", package: "none" }.require();
}
