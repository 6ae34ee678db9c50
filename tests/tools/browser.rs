//! Headless Chromium, driven over a pipe with the DevTools protocol.

use crate::{harness::PATIENCE, programs::CHROMIUM};
use serde_json::{Value, json};
use std::{
    path::Path,
    process::Stdio,
    time::{Duration, Instant},
};
use tempfile::TempDir;
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    process::{Child, ChildStdin, ChildStdout, Command},
};

/// Chromium reads requests from descriptor 3 and writes to 4. It starts as root only without its sandbox.
const START: &str =
    r#"[ "$(id -u)" = 0 ] && set -- --no-sandbox "$@"; exec chromium "$@" 3<&0 4>&1 </dev/null >/dev/null"#;
const FLAGS: [&str; 9] = [
    "--lang=en-US",
    "--headless",
    "--remote-debugging-pipe",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
];
const POLL: Duration = Duration::from_millis(50);

/// Functions for the tests: elements are found by the name that a person reads.
const HELPERS: &str = r#"
    var nameOf = (element) => (element.getAttribute("aria-label") ?? element.textContent).trim();
    var named = (selector, name) => [...document.querySelectorAll(selector)].findLast((element) => nameOf(element) === name);
    var press = (name) => {
        const found = named("a, button", name);
        found?.click();
        return found !== undefined;
    };
    var fill = (name, value) => {
        const input = named("label > span", name)?.parentElement.querySelector("input, select");
        if (!input) return false;
        input.value = value;
        for (const kind of ["input", "change"]) input.dispatchEvent(new Event(kind, { bubbles: true }));
        return true;
    };
    var textOf = (selector) => document.querySelector(selector)?.innerText.replace(/\s+/g, " ").trim() ?? "";
    var says = (text) => document.querySelector("main").innerText.includes(text);
"#;

/// A browser with one page.
pub struct Browser {
    process: Child,
    requests: ChildStdin,
    messages: BufReader<ChildStdout>,
    session: Option<String>,
    last_id: u64,
    /// Script exceptions and content security policy violations.
    pub errors: Vec<String>,
    _profile: TempDir,
}

impl Browser {
    pub async fn open(url: &str) -> Self {
        CHROMIUM.require();
        let profile = tempfile::tempdir().expect("a temporary directory");
        let mut command = Command::new("sh");
        command.args(["-c", START, "sh"]).args(FLAGS).arg(format!("--user-data-dir={}", profile.path().display()));
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).kill_on_drop(true);
        let mut process = command.spawn().expect("a shell");
        let (requests, messages) = (process.stdin.take().expect("piped"), process.stdout.take().expect("piped"));
        let messages = BufReader::new(messages);
        let mut browser =
            Self { process, requests, messages, session: None, last_id: 0, errors: Vec::new(), _profile: profile };
        let target = browser.call("Target.createTarget", json!({"url": "about:blank"})).await["targetId"].clone();
        let attached = browser.call("Target.attachToTarget", json!({"targetId": target, "flatten": true})).await;
        browser.session = attached["sessionId"].as_str().map(str::to_owned);
        for domain in ["Page", "Runtime", "Log"] {
            browser.call(&format!("{domain}.enable"), json!({})).await;
        }
        browser.call("Page.addScriptToEvaluateOnNewDocument", json!({"source": HELPERS})).await;
        browser.call("Page.navigate", json!({"url": url})).await;
        browser
    }

    pub async fn close(mut self) {
        self.session = None;
        self.call("Browser.close", json!({})).await;
        self.process.wait().await.expect("it ends");
    }

    /// Presses the button or the link with this name, once it is there.
    pub async fn press(&mut self, name: &str) {
        self.wait(&format!("press({})", json!(name))).await;
    }

    /// Fills in the field with this label, once it is there.
    pub async fn fill(&mut self, label: &str, value: &str) {
        self.wait(&format!("fill({}, {})", json!(label), json!(value))).await;
    }

    /// Waits until the page contains this text.
    pub async fn read(&mut self, text: &str) {
        self.wait(&format!("says({})", json!(text))).await;
    }

    /// Waits until the element contains this text. Any white space counts as one space.
    pub async fn read_in(&mut self, selector: &str, text: &str) {
        self.wait(&format!("textOf({}).includes({})", json!(selector), json!(text))).await;
    }

    /// Opens a page of the console, such as `orders?find=ada`, and waits for its data.
    pub async fn visit(&mut self, page: &str) {
        self.wait("typeof frame === 'object'").await;
        self.evaluate(&format!("history.pushState(null, '', {}); visit()", json!(format!("#/{page}")))).await;
        self.wait("frame.data !== null").await;
    }

    /// Clicks the checkbox with this label, once it is there.
    pub async fn toggle(&mut self, label: &str) {
        let label = format!("named('label > span', {})", json!(label));
        self.wait(&format!("{label} !== undefined")).await;
        self.evaluate(&format!("{label}.click()")).await;
    }

    /// Chooses a file in the page's file input, once it is there.
    pub async fn choose_file(&mut self, path: &Path) {
        let input = "document.querySelector('[type=file]')";
        self.wait(&format!("{input} !== null")).await;
        let found = self.call("Runtime.evaluate", json!({"expression": input})).await;
        self.call("DOM.setFileInputFiles", json!({"objectId": found["result"]["objectId"], "files": [path]})).await;
    }

    /// Saves later downloads in this directory.
    pub async fn download_to(&mut self, dir: &Path) {
        self.call("Browser.setDownloadBehavior", json!({"behavior": "allow", "downloadPath": dir})).await;
    }

    /// Waits until this JavaScript expression is true.
    pub async fn wait(&mut self, condition: &str) {
        let began = Instant::now();
        while self.evaluate(condition).await != true {
            if began.elapsed() > PATIENCE {
                let text = self.evaluate("document.body.innerText").await;
                panic!("{condition} is never true. {:?}. The page says: {text}", self.errors);
            }
            tokio::time::sleep(POLL).await;
        }
    }

    /// The value of a JavaScript expression; null while the page is being loaded.
    pub async fn evaluate(&mut self, expression: &str) -> Value {
        let evaluate = json!({"expression": expression, "awaitPromise": true, "returnByValue": true});
        self.call("Runtime.evaluate", evaluate).await["result"]["value"].clone()
    }

    /// The value of a JavaScript expression that must not throw.
    pub async fn run(&mut self, expression: &str) -> Value {
        let evaluate = json!({"expression": expression, "awaitPromise": true, "returnByValue": true});
        let answer = self.call("Runtime.evaluate", evaluate).await;
        assert!(answer.get("exceptionDetails").is_none(), "{expression:.200} throws: {answer}");
        answer["result"]["value"].clone()
    }

    /// Presses a key of the keyboard.
    pub async fn type_key(&mut self, key: char) {
        for kind in ["keyDown", "keyUp"] {
            self.call("Input.dispatchKeyEvent", json!({"type": kind, "key": key, "text": key})).await;
        }
    }

    async fn call(&mut self, method: &str, params: Value) -> Value {
        self.last_id += 1;
        let mut request = json!({"id": self.last_id, "method": method, "params": params});
        if let Some(session) = &self.session {
            request["sessionId"] = json!(session);
        }
        let sent = self.requests.write_all(format!("{request}\0").as_bytes()).await;
        sent.expect("Chromium runs");
        loop {
            let mut message = Vec::new();
            let read = tokio::time::timeout(PATIENCE, self.messages.read_until(0, &mut message)).await;
            let read = read.unwrap_or_else(|_| panic!("Chromium does not answer {request}")).expect("a message");
            assert!(read > 0, "Chromium has ended");
            message.pop();
            let message: Value = serde_json::from_slice(&message).expect("JSON");
            if message["id"] == self.last_id {
                assert!(message.get("error").is_none(), "{request}: {message}");
                return message["result"].clone();
            }
            self.note(&message["params"]);
        }
    }

    fn note(&mut self, event: &Value) {
        let exception = event["exceptionDetails"]["exception"]["description"].as_str();
        let blocked = event["entry"]["text"].as_str().filter(|_| event["entry"]["source"] == "security");
        self.errors.extend(exception.or(blocked).map(str::to_owned));
    }
}
