//! `quorate documents import` and `export`, and `quorate erase --email`.

use crate::harness::{Cluster, PATIENCE, assert_one_line, quorate, run, wait_until};
use serde_json::{Value, json};
use std::{
    fs,
    io::Write as _,
    process::{Output, Stdio},
};

/// mongoexport 100.13 wrote these two lines for one document: by default, and with `--jsonFormat=canonical`.
const RELAXED: &str = r#"{"_id":{"$oid":"65a1b2c3d4e5f60718293a4b"},"name":"Zoë","n":7,"big":9007199254740993,"f":1.5E-07,"dec":{"$numberDecimal":"19.90"},"nan":{"$numberDouble":"NaN"},"far":{"$date":{"$numberLong":"253402300800000"}},"at":{"$date":"2024-01-02T03:04:05.12Z"},"old":{"$date":{"$numberLong":"-86400001"}},"ref":[{"$oid":"65a1b2c3d4e5f60718293a4c"}],"bin":{"$binary":{"base64":"AQID","subType":"00"}},"u":{"$binary":{"base64":"c//SZESzTGmQ6OfR38A11A==","subType":"04"}}}"#;
const CANONICAL: &str = r#"{"_id":{"$oid":"65a1b2c3d4e5f60718293a4b"},"name":"Zoë","n":{"$numberInt":"7"},"big":{"$numberLong":"9007199254740993"},"f":{"$numberDouble":"1.5E-07"},"dec":{"$numberDecimal":"19.90"},"nan":{"$numberDouble":"NaN"},"far":{"$date":{"$numberLong":"253402300800000"}},"at":{"$date":{"$numberLong":"1704164645120"}},"old":{"$date":{"$numberLong":"-86400001"}},"ref":[{"$oid":"65a1b2c3d4e5f60718293a4c"}],"bin":{"$binary":{"base64":"AQID","subType":"00"}},"u":{"$binary":{"base64":"c//SZESzTGmQ6OfR38A11A==","subType":"04"}}}"#;
const PLAIN: &str = r#"{"_id":"65a1b2c3d4e5f60718293a4b","name":"Zoë","n":7,"big":9007199254740993,"f":1.5E-07,"dec":19.90,"nan":{"$numberDouble":"NaN"},"far":{"$date":{"$numberLong":"253402300800000"}},"at":"2024-01-02T03:04:05.12Z","old":"1969-12-30T23:59:59.999Z","ref":["65a1b2c3d4e5f60718293a4c"],"bin":{"$binary":{"base64":"AQID","subType":"00"}},"u":"73ffd264-44b3-4c69-90e8-e7d1dfc035d4"}"#;

async fn import(cluster: &Cluster, collection: &str, content: impl AsRef<[u8]>, flags: &[&str]) -> Output {
    let (file, url) = (cluster.dir().join("import.json"), &cluster.node(0).url);
    fs::write(&file, content).expect("writing");
    run(&[&["documents", "import", collection, file.to_str().expect("a path"), "--url", url], flags].concat()).await
}

async fn export(cluster: &Cluster, collection: &str) -> String {
    succeeded(&run(&["documents", "export", collection, "--url", &cluster.node(0).url]).await)
}

#[track_caller]
fn succeeded(output: &Output) -> String {
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// The places that stderr names, sorted.
fn bad_places(output: &Output) -> Vec<String> {
    assert_eq!(output.status.code(), Some(1));
    let said = String::from_utf8_lossy(&output.stderr);
    let mut places: Vec<_> =
        said.lines().filter_map(|line| Some(line.strip_prefix("line ")?.split_once(':')?.0.to_owned())).collect();
    places.sort_by_key(|place| (place.len(), place.clone()));
    places
}

#[tokio::test]
async fn all_forms_of_mongoexport_give_the_same_documents() {
    let cluster = Cluster::start(1).await;
    let (second, pretty) =
        (r#"{"_id":9.0,"a":["],\"{ "]}"#, "{\n\t\"_id\": 9.0,\n\t\"a\": [\n\t\t\"],\\\"{ \"\n\t]\n}");
    let lines = format!("{RELAXED}\n{second}\n");
    let powershell = format!("\u{feff}{}", lines.replace('\n', "\r\n"));
    let files = [
        format!("{CANONICAL}\n\n  \n{second}").into_bytes(),
        format!("[{RELAXED},{second}]\n").into_bytes(),
        format!("{pretty}\n{CANONICAL}\n").into_bytes(),
        format!("[{pretty},{CANONICAL}]").into_bytes(),
        powershell.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        powershell.into_bytes(),
        lines.into_bytes(),
    ];
    for (number, file) in files.iter().enumerate() {
        let collection = format!("c{number}");
        let said = succeeded(&import(&cluster, &collection, file, &[]).await);
        assert_eq!(said, "imported 2 documents: 2 created, 0 replaced\n", "file {number}");
        assert_eq!(export(&cluster, &collection).await, format!("{PLAIN}\n{}\n", second.replace("9.0", r#""9""#)));
    }
    succeeded(
        &import(&cluster, "skus", r#"{"_id": {"$oid": "ab"}, "of": {"sku": "mug"}}"#, &["--id-field", "of.sku"]).await,
    );
    succeeded(&import(&cluster, "old", r#"{"_id":1,"at":{"$date":"2014-05-06T07:08:09.000-0400"}}"#, &[]).await);
    assert_eq!(cluster.node(0).http_get("/v1/documents/old/1").await.json()["at"], "2014-05-06T07:08:09.000-04:00");
    let mug = cluster.node(0).http_get("/v1/documents/skus/mug").await.json();
    assert_eq!(mug, json!({"_id": "ab", "of": {"sku": "mug"}}));
}

#[tokio::test]
async fn export_and_import_keep_every_document_and_its_expiry() {
    let cluster = Cluster::start(1).await;
    let client = quorate_client::node::Client::new(&cluster.node(0).url).expect("a URL");
    let deepest = format!("{}{}", "[".repeat(128), "]".repeat(128));
    let documents = [
        ("a%25%26", "{}"),
        ("b?ttl=1h", r#"{"n":1}"#),
        ("c", "null"),
        ("d", r#"{"_id":"other"}"#),
        ("e", r#"{"ref":{"$oid":"ab"}}"#),
        ("f", r#"{"$document":1}"#),
        ("g", "{\n\"caf\\ud83d\":\n1e999}"),
        ("h", &deepest),
    ];
    for (path, document) in documents {
        let put =
            client.send(hyper::Method::PUT, &format!("/v1/documents/old/{path}"), &[], Some(document.into())).await;
        assert_eq!(put.expect("a response").status, 201);
    }
    let exported = export(&cluster, "old").await;
    assert_eq!((exported.lines().count(), exported.matches("$expires_at").count()), (documents.len(), 1));
    succeeded(&import(&cluster, "new", &exported, &[]).await);
    assert_eq!(export(&cluster, "new").await, exported);
    for (path, document) in documents {
        let path = format!("/v1/documents/new/{}", path.trim_end_matches("?ttl=1h"));
        assert_eq!(cluster.node(0).http_get(&path).await.text(), document.replace('\n', ""));
    }
}

#[tokio::test]
async fn bad_lines_are_named_and_all_others_are_imported() {
    let cluster = Cluster::start(1).await;
    let sized = |bytes: usize| json!({"_id": "x", "text": "x".repeat(bytes)}).to_string();
    let too_deep = format!(r#"{{"_id":"x","a":{}{}}}"#, "[".repeat(128), "]".repeat(128));
    let (large, endless) = (sized(256 << 10), sized(4 << 20));
    let bad: [&[u8]; 11] = [
        br#"{"_id":"x","a":{"#,
        br#"{"_id":"x","a":"cut"#,
        br#"{"_id":"x"},"a":1}"#,
        b"[1]",
        br#"{"name":"x"}"#,
        br#"{"_id":"a b"}"#,
        br#"{"_id":{"a":1}}"#,
        b"{\"_id\":\"x\",\"a\":\"\xe9\"}",
        large.as_bytes(),
        endless.as_bytes(),
        too_deep.as_bytes(),
    ];
    let pairs =
        bad.iter().enumerate().map(|(id, line)| [format!("{{\"_id\":{id}}}\n").as_bytes(), line, b"\n"].concat());
    let output = import(&cluster, "c", pairs.collect::<Vec<_>>().concat(), &["--json"]).await;
    assert_eq!(bad_places(&output), (1..=bad.len()).map(|at| (2 * at).to_string()).collect::<Vec<_>>());
    let report: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    assert_eq!([&report["imported"], &report["bad_lines"], &report["errors"][0]["line"]], [11, 11, 2]);
    assert_eq!(export(&cluster, "c").await.lines().count(), 11);

    let cut_array = import(&cluster, "array", r#"[{"_id":1},7,{"_id":2}"#, &[]).await;
    assert_eq!(bad_places(&cut_array), ["1", "1, document 2"]);
    assert_one_line(&import(&cluster, "c", b"\x1f\x8b\x08\0", &[]).await, 1, &["gunzip"]);
    assert_one_line(&import(&cluster, "a b", "", &[]).await, 1, &["collection"]);
}

#[tokio::test]
async fn different_ids_with_the_same_text_are_not_merged() {
    let cluster = Cluster::start(1).await;
    let uuid = r#""73ffd264-44b3-4c69-90e8-e7d1dfc035d4""#;
    let (binary, wrapped) =
        (r#"{"$binary":{"base64":"c//SZESzTGmQ6OfR38A11A==","subType":"04"}}"#, format!(r#"{{"$uuid":{uuid}}}"#));
    let different = [("7", r#""7""#), (r#""8""#, "8.0"), (r#"{"$oid":"ab"}"#, r#""ab""#), (uuid, binary)];
    let equal =
        [("7", r#"{"$numberLong":"7"}"#), ("8.0", "8"), (r#"{"$symbol":"a"}"#, r#""a""#), (wrapped.as_str(), binary)];
    let file = |pairs: [(&str, &str); 4]| {
        pairs.map(|(one, other)| format!("{{\"_id\":{one},\"is\":\"first\"}}\n{{\"_id\":{other}}}\n")).concat()
    };
    assert_eq!(bad_places(&import(&cluster, "different", file(different), &[]).await), ["2", "4", "6", "8"]);
    assert_eq!(export(&cluster, "different").await.matches("first").count(), 4);
    let said = succeeded(&import(&cluster, "equal", file(equal), &[]).await);
    assert_eq!(said, "imported 8 documents: 4 created, 4 replaced\n");
}

#[tokio::test]
async fn interrupted_import_is_repeated_and_the_last_line_of_an_id_counts() {
    let cluster = Cluster::start_with(1, &["--set", "http.body_bytes_max=8KiB"]).await;
    let node = cluster.node(0);
    // These fill the batch of at least one of the lanes.
    let lines: String = (0..8400).map(|n| format!("{{\"_id\":{},\"n\":{n}}}\n", n % 1500)).collect();
    let mut command = quorate(&["documents", "import", "c", "-", "--url", &node.url]);
    let mut first = command.stdin(Stdio::piped()).stderr(Stdio::null()).spawn().expect("it starts");
    first.stdin.as_mut().expect("a pipe").write_all(lines.as_bytes()).expect("it reads");
    let has_some = || async { node.http_get("/v1/documents/c?count=true").await.json()["count"].as_u64() > Some(0) };
    wait_until("documents arrive before the input ends", PATIENCE, has_some).await;
    first.kill().and_then(|()| first.wait()).expect("it ends");

    succeeded(&import(&cluster, "c", &lines, &[]).await);
    let exported = export(&cluster, "c").await;
    let number = |line: &str| serde_json::from_str::<Value>(line).expect("JSON")["n"].as_u64().expect("a number");
    let mut numbers: Vec<u64> = exported.lines().map(number).collect();
    numbers.sort_unstable();
    assert_eq!(numbers, (6900..8400).collect::<Vec<_>>());
}

#[tokio::test]
async fn erase_by_email_names_the_customers_and_waits_for_shipments() {
    let cluster = Cluster::start(1).await;
    let (node, items) = (cluster.node(0), json!([{"sku": "mug", "quantity": 1, "unit_price": 500}]));
    assert!(node.put("/v1/inventory/mug", &json!({"on_hand": 1})).await.is_success());
    let order = json!({
        "customer_id": "guest_7", "email": "Ada@example.org", "currency": "USD", "payment_method": "pm_card_ok", "items": items,
    });
    let placed = node.post("/v1/orders", &order, &[("idempotency-key", "k"), ("prefer", "wait=20")]).await.json();
    let erase = ["erase", "--email", "ada@EXAMPLE.org", "--url", &node.url, "--dry-run"];
    let said = succeeded(&run(&erase).await);
    assert!(said.contains(placed["id"].as_str().expect("an id")) && said.contains("guest_7"), "{said}");
    assert!(succeeded(&run(&erase[..5]).await).contains("the order has units left to ship"));
    let forced = [&erase[..5], &["--unshipped"]].concat();
    assert!(succeeded(&run(&forced).await).contains("is done: 2 redacted"));
}
