//! Chromium, driven by WebDriver as a person would: by the words on buttons, links and labels.

use crate::support::command::said;
use crate::support::{Process, TIMEOUT, eventually, free_ports, http_client};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use reqwest::Method;
use serde_json::{Value, json};
use std::process::{Command, Stdio};
use std::sync::LazyLock;
use std::time::{Duration, Instant};

/// The key by which WebDriver names an element.
const ELEMENT: &str = "element-6066-11e4-a52e-4f735466cecf";
pub const ENTER: &str = "\u{e007}";
pub const LEFT: &str = "\u{e012}";
pub const RIGHT: &str = "\u{e014}";
/// The start of a script: `found` is the element with some words, within the dialog if one is open.
const FIND: &str = "const [selector, words] = arguments;
    const all = (document.querySelector('dialog') ?? document).querySelectorAll(selector);
    const nameOf = (one) => one.ariaLabel ?? (one.closest('label')?.firstChild ?? one).textContent;
    const found = [...all].find((one) => one.checkVisibility() && !one.ariaDisabled && nameOf(one) === words);
    found?.scrollIntoView({ block: 'center' });";

static AXE: LazyLock<String> = LazyLock::new(|| {
    std::fs::read_to_string(format!("{}/axe.min.js", npm_package("axe-core"))).expect("readable")
});

/// The directory of a package, which is installed if necessary.
pub fn npm_package(name: &str) -> String {
    let found = Command::new("scripts/install-npm").arg(name).output();
    said(&found.expect("it runs")).trim().to_owned()
}

pub struct Browser {
    http: reqwest::blocking::Client,
    session: String,
    _driver: Process,
    _folder: tempfile::TempDir,
}

impl Browser {
    pub fn start() -> Browser {
        let ([address], folder) = (free_ports(), tempfile::tempdir().expect("a folder"));
        let driver = Command::new("chromedriver")
            .arg(format!("--port={}", address.port()))
            .env("TMPDIR", folder.path())
            .stdout(Stdio::null())
            .spawn();
        let driver = Process::of(driver.expect("the package chromium-driver is installed"));
        let http = http_client();
        eventually("chromedriver listens", || {
            http.get(format!("http://{address}/status")).send().is_ok()
        });
        let arguments = [
            "--headless",
            "--no-sandbox",
            "--disable-gpu",
            "--hide-scrollbars",
            "--disable-dev-shm-usage",
            "--disable-background-networking",
            "--disable-component-update",
            "--host-resolver-rules=MAP *.apps.onward.internal 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
            "--window-size=1280,900",
            "--js-flags=--expose-gc",
            "--enable-precise-memory-info",
        ];
        let wanted = json!({"capabilities": {"alwaysMatch": {
            "acceptInsecureCerts": true,
            "goog:chromeOptions": {"args": arguments},
            "goog:loggingPrefs": {"browser": "ALL"},
        }}});
        let answer = http
            .post(format!("http://{address}/session"))
            .json(&wanted)
            .timeout(TIMEOUT)
            .send();
        let answer: Value = answer
            .and_then(reqwest::blocking::Response::json)
            .expect("an answer");
        let id = answer["value"]["sessionId"]
            .as_str()
            .unwrap_or_else(|| panic!("no browser: {answer}"));
        Browser {
            http,
            session: format!("http://{address}/session/{id}"),
            _driver: driver,
            _folder: folder,
        }
    }

    fn try_send(&self, method: Method, path: &str, body: &Value) -> Result<Value, Value> {
        let request = self.http.request(method, format!("{}/{path}", self.session));
        let answer = request
            .json(body)
            .timeout(TIMEOUT)
            .send()
            .expect("chromedriver answers");
        let is_done = answer.status().is_success();
        let value = answer.json::<Value>().expect("JSON")["value"].take();
        if is_done { Ok(value) } else { Err(value) }
    }

    fn post(&self, path: &str, body: &Value) -> Value {
        let answer = self.try_send(Method::POST, path, body);
        answer.unwrap_or_else(|error| panic!("{path}: {}", error["message"]))
    }

    /// The value of the body of a function; a promise is waited for.
    pub fn run(&self, script: &str, arguments: &[&str]) -> Value {
        self.post("execute/sync", &json!({"script": script, "args": arguments}))
    }

    pub fn open(&self, url: &str) {
        self.post("url", &json!({"url": url}));
    }

    /// Goes to a page of the console that is open, and waits until it is shown.
    pub fn go(&self, page: &str) {
        let script =
            "const changed = new Promise((done) => addEventListener('hashchange', done, { once: true }));
            const before = location.hash;
            location.hash = arguments[0];
            return location.hash === before || changed.then(() => new Promise(requestAnimationFrame));";
        self.run(script, &[&format!("#/{page}")]);
        self.until(
            page,
            "return document.querySelector('main[aria-busy=false] h1') != null",
        );
    }

    pub fn new_tab(&self) -> String {
        let tab = self.post("window/new", &json!({"type": "tab"}));
        let tab = tab["handle"].as_str().expect("a handle");
        self.switch_to(tab);
        tab.to_owned()
    }

    pub fn switch_to(&self, tab: &str) {
        self.post("window", &json!({"handle": tab}));
    }

    /// Shows pages as on a screen of this width, in `light` or `dark`.
    pub fn emulate(&self, width: u32, colours: &str) {
        let cdp = |cmd, params| self.post("goog/cdp/execute", &json!({"cmd": cmd, "params": params}));
        let screen = json!({"width": width, "height": 760, "deviceScaleFactor": 1, "mobile": false});
        cdp("Emulation.setDeviceMetricsOverride", screen);
        let features = json!({"features": [{"name": "prefers-color-scheme", "value": colours}]});
        cdp("Emulation.setEmulatedMedia", features);
    }

    pub fn text(&self) -> String {
        let text = self.run("return document.body.innerText", &[]);
        text.as_str().expect("text").to_owned()
    }

    #[track_caller]
    fn wait<T>(&self, what: &str, mut attempt: impl FnMut() -> Option<T>) -> T {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            if let Some(found) = attempt() {
                return found;
            }
            assert!(
                Instant::now() < deadline,
                "not so: {what}\n{}\n{:?}",
                self.text(),
                self.errors()
            );
            std::thread::sleep(Duration::from_millis(40));
        }
    }

    #[track_caller]
    pub fn until(&self, what: &str, script: &str) {
        self.wait(what, || (self.run(script, &[]) == true).then_some(()));
    }

    /// As [`Browser::until`], while the browser follows redirects. A script fails if its page is unloaded.
    #[track_caller]
    pub fn until_redirected(&self, what: &str, script: &str) {
        let body = json!({"script": script, "args": []});
        self.wait(what, || {
            self.try_send(Method::POST, "execute/sync", &body)
                .ok()
                .filter(|it| *it == true)
        });
    }

    /// Waits until the page has this text.
    #[track_caller]
    pub fn shows(&self, text: &str) {
        self.wait(text, || self.text().contains(text).then_some(()));
    }

    /// Does something to the field with this label. Pages are drawn anew at any time.
    #[track_caller]
    fn act(&self, label: &str, action: &str, body: &Value) {
        self.wait(&format!("there is `{label}`"), || {
            let found = self.run(&format!("{FIND} return found;"), &["input, textarea", label]);
            let path = format!("element/{}/{action}", found[ELEMENT].as_str()?);
            self.try_send(Method::POST, &path, body).ok()
        });
    }

    /// Clicks a button or link that nothing covers. WebDriver's own click aims at a place, where a live page may have another by then.
    #[track_caller]
    pub fn press(&self, words: &str) {
        let click = "if (!found || found.disabled) return false;
            const [{ x, y, width, height }] = found.getClientRects();
            if (!found.contains(document.elementFromPoint(x + width / 2, y + height / 2))) return false;
            found.focus();
            found.click();
            return true;";
        self.wait(&format!("there is `{words}`"), || {
            (self.run(&format!("{FIND} {click}"), &["button, a, [type=checkbox]", words]) == true)
                .then_some(())
        });
    }

    /// Types into a field, in the place of what it has; into that of a file, its path.
    #[track_caller]
    pub fn fill(&self, label: &str, text: &str) {
        self.act(label, "clear", &json!({}));
        self.act(label, "value", &json!({"text": text}));
    }

    /// Presses keys, wherever the focus is.
    pub fn keys(&self, keys: &str) {
        let stroke = |key: char| ["keyDown", "keyUp"].map(|kind| json!({"type": kind, "value": key}));
        let actions: Vec<Value> = keys.chars().flat_map(stroke).collect();
        self.post(
            "actions",
            &json!({"actions": [{"type": "key", "id": "keyboard", "actions": actions}]}),
        );
    }

    /// Drags with the mouse along an element, through these fractions of its width.
    pub fn drag(&self, selector: &str, fractions: &[f64]) {
        let script = "return document.querySelector(arguments[0]).getBoundingClientRect().toJSON()";
        let area = self.run(script, &[selector]);
        let [x, y, width, height] =
            ["x", "y", "width", "height"].map(|name| area[name].as_f64().expect("a number"));
        // The page redraws during the moves, as it does under a real hand.
        let move_to = |fraction: &f64| json!({"type": "pointerMove", "x": (x + width * fraction).round(), "y": (y + height / 2.0).round(), "duration": 100});
        let mut actions: Vec<Value> = fractions.iter().map(move_to).collect();
        actions.insert(1, json!({"type": "pointerDown", "button": 0}));
        actions.push(json!({"type": "pointerUp", "button": 0}));
        self.post(
            "actions",
            &json!({"actions": [{"type": "pointer", "id": "mouse", "actions": actions}]}),
        );
    }

    /// Presses the last button of a dialog, and waits until the dialog has closed.
    #[track_caller]
    pub fn confirm(&self, words: &str) {
        self.press(words);
        self.until("the dialog closes", "return !document.querySelector('dialog')");
    }

    /// What is on the screen, as PNG.
    pub fn picture(&self) -> Vec<u8> {
        let taken = self.post(
            "goog/cdp/execute",
            &json!({"cmd": "Page.captureScreenshot", "params": {}}),
        );
        STANDARD
            .decode(taken["data"].as_str().expect("text"))
            .expect("base64")
    }

    pub fn elements(&self) -> u64 {
        let count = self.run("return document.querySelectorAll('*').length", &[]);
        count.as_u64().expect("a number")
    }

    /// What the browser's console has had since this was last asked.
    pub fn errors(&self) -> Vec<String> {
        let entries = self.post("se/log", &json!({"type": "browser"}));
        let entries = entries.as_array().expect("a list").iter();
        let grave = entries.filter(|entry| entry["level"] == "SEVERE" || entry["level"] == "WARNING");
        grave.map(|entry| entry["message"].to_string()).collect()
    }

    /// There was no error, and no request to another site.
    #[track_caller]
    pub fn assert_clean(&self) {
        assert_eq!(self.errors(), Vec::<String>::new());
        let script = "return performance.getEntriesByType('resource').map(({ name }) => name)
            .filter((name) => new URL(name).origin !== location.origin)";
        assert_eq!(self.run(script, &[]), json!([]));
    }

    /// What axe finds on the page, and whether that is wider than the screen.
    pub fn barriers(&self) -> Vec<String> {
        if self.run("return !window.axe", &[]) == true {
            self.run(&AXE, &[]);
        }
        let script = "const { scrollWidth, clientWidth } = document.documentElement;
            return axe.run({ preload: false, resultTypes: ['violations'] }).then(({ violations }) => [
                ...violations.map(({ id, nodes: [node] }) => `${id}: ${node.html} ${node.failureSummary}`),
                ...(scrollWidth > clientWidth ? [`${scrollWidth} px wide`] : []),
            ]);";
        serde_json::from_value(self.run(script, &[])).expect("texts")
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // Ends Chromium, which would outlive its driver.
        let _ = self.http.delete(&self.session).send();
    }
}
