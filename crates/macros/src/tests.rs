//! Each mistake has a message with its fix, at the tokens that are wrong. tests/it/short_form.rs runs the output.

use crate::expand_entity;

const NAME: &str = r#"name = "jar""#;
const EVOLVE: &str = "fn evolve(&mut self, event: &u8) {}";
const FILL: &str = "fn fill(jar: &mut Draft<Self>) {}";

#[track_caller]
fn assert_mistake(arguments: &str, item: &str, at: &str, message: &str) {
    let output = expand_entity(arguments.parse().expect("tokens"), item.parse().expect("tokens"));
    let mistake = output.expect_err(&format!("{arguments}: {item}"));
    assert!(mistake.message.contains(message), "{item}: {mistake:?}");
    assert_eq!(mistake.at.to_string().replace(' ', ""), at.replace(' ', ""), "{}", mistake.message);
}

#[test]
fn wrong_argument_is_named() {
    let cases = [
        ("", "", "needs a name"),
        (r#"name = "Jar""#, r#""Jar""#, "lower-case"),
        (r#"name = """#, r#""""#, "1 to 64"),
        ("name = jar", "name = jar", "takes a string"),
        (r#"name = "a", name = "b""#, r#"name = "b""#, "given twice"),
        (r#"name = "jar", htp = "/v1/jars""#, "htp", "the arguments are"),
        (r#"name = "jar", post(fill)"#, "fill", "needs a path"),
        (r#"name = "jar", http = "/v1/jars""#, r#""/v1/jars""#, "has no routes"),
        (r#"name = "jar", http = "/jars", post(fill)"#, r#""/jars""#, "like `/v1/wallets`"),
        (r#"name = "jar", http = "/v1/jars/", post(fill)"#, r#""/v1/jars/""#, "like `/v1/wallets`"),
        (r#"name = "jar", http = "/v1/jars/{id}", post(fill)"#, r#""/v1/jars/{id}""#, "add `/{id}`"),
        (r#"name = "jar", http = "/v1/jars", post = "fill""#, r#"post = "fill""#, "names of functions"),
        (r#"name = "jar", http = "/v1/jars", post(fill, fill)"#, "fill", "listed twice"),
        (r#"name = "jar", http = "/v1/jars", post(fil)"#, "fil", "no command `fil`"),
        (r#"name = "jar", http = "/v1/jars", get(fill)"#, "fill", "no read `fill`"),
    ];
    for (arguments, at, message) in cases {
        assert_mistake(arguments, &format!("impl Jar {{ {EVOLVE} {FILL} }}"), at, message);
    }
}

#[test]
fn wrong_block_is_named() {
    assert_mistake(NAME, "struct Jar;", "", "on a block like");
    assert_mistake(NAME, "impl Entity for Jar {}", "Entity", "without a trait");
    assert_mistake(NAME, "impl<T> Jar<T> {}", "<T>", "cannot be generic");
    assert_mistake(NAME, &format!("impl Jar {{ {FILL} }}"), "Jar", "needs `fn evolve");
    assert_mistake(NAME, &format!("impl Jar {{ {EVOLVE} }}"), "Jar", "has no command");
    for evolve in ["fn evolve(&self, event: &u8)", "fn evolve(&mut self, event: u8)", "fn evolve(&mut self)"] {
        assert_mistake(NAME, &format!("impl Jar {{ {evolve} {{}} {FILL} }}"), evolve, "write `fn evolve(&mut self");
    }
}

#[test]
fn wrong_item_is_named() {
    let cases = [
        ("type Event = u8;", "Event", "writes `Event` itself"),
        ("fn rows(&self) {}", "rows", "without `const LISTS_VERSION"),
        ("const LISTS_VERSION: u16 = 1; fn rows(&self) {}", "rows", "name the lists"),
        ("fn decide() {}", "decide", "writes `decide` itself"),
        ("fn add(&mut self, tip: u8) {}", "add", "takes `&mut Draft<Self>` in place of `self`"),
        ("fn chekc(&self) {}", "chekc", "no item of `Entity`"),
        ("fn add(jar: &Draft<Self>) {}", "jar: &Draft<Self>", "must be `&mut Draft<Self>`"),
        ("fn add(&self, jar: &mut Draft<Self>) {}", "&self", "must be `&mut Draft<Self>`"),
        ("async fn add(jar: &mut Draft<Self>) {}", "async", "`Effect::job`"),
        ("fn add<T>(jar: &mut Draft<Self>, tip: T) {}", "<T>", "cannot be generic"),
        ("#[cfg(test)] fn add(jar: &mut Draft<Self>) {}", "#[cfg(test)]", "cannot have `cfg`"),
        ("fn history(jar: &mut Draft<Self>) {}", "history", "`EntityRef` has a method"),
        ("fn self_(jar: &mut Draft<Self>) {}", "self_", "name of a variant"),
        ("fn add(jar: &mut Draft<Self>, by: &str) {}", "&str", "owned types"),
        ("fn add(jar: &mut Draft<Self>, now: Context<'_>) {}", "Context<'_>", "by reference"),
        ("fn add(jar: &mut Draft<Self>, (a, b): (u8, u8)) {}", "(a, b)", "cannot be a pattern"),
        ("fn add(jar: &mut Draft<Self>, #[serde(flatten)] tip: Tip) {}", "flatten", "only `default` and `rename`"),
        ("fn add(jar: &mut Draft<Self>) -> io::Result<u8> {}", "io::Result<u8>", "name both types"),
        ("fn add(jar: &mut Draft<Self>) -> Result<u8, &'static str> {}", "&'static str", "owned types"),
        ("fn add(jar: &mut Draft<Self>) -> impl Serialize {}", "impl Serialize", "name the type"),
        (r#"#[serde(rename = "fill")] fn add(jar: &mut Draft<Self>) {}"#, "add", "two commands have the name"),
        (r#"#[serde(rename = "a/b")] fn add(jar: &mut Draft<Self>) {}"#, "add", "only ASCII letters"),
    ];
    for (item, at, message) in cases {
        assert_mistake(NAME, &format!("impl Jar {{ {EVOLVE} {FILL} {item} }}"), at, message);
    }
}

#[test]
fn wrong_read_is_named() {
    let cases = [
        ("tips", "fn tips(&self, after: u8) {}", "fn tips(&self, after: u8)", "takes only the state"),
        ("tips", "fn tips(&self) -> Result<u8, String> {}", "Result<u8, String>", "cannot fail"),
        ("state", "fn state(&self) -> u8 {}", "state", "the whole state"),
    ];
    for (read, item, at, message) in cases {
        let arguments = format!(r#"{NAME}, http = "/v1/jars", get({read})"#);
        assert_mistake(&arguments, &format!("impl Jar {{ {EVOLVE} {FILL} {item} }}"), at, message);
    }
}
