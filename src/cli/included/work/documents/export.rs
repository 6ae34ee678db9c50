//! Reads a collection page by page, and writes each page before it reads the next one.

use super::{Collection, Export, Progress, RETRY_TIME, counted, line::Line};
use crate::cli::{Failure, output};
use hyper::Method;
use quorate_client::node::segment;
use serde::Deserialize;
use std::io::{ErrorKind, Write as _};

#[derive(Deserialize)]
struct Page {
    data: Vec<Line>,
    has_more: bool,
}

pub(super) async fn run(args: &Export) -> Result<(), Failure> {
    let collection = Collection::new(&args.collection, &args.operator).await?;
    collection.check().await?;
    let (mut progress, mut exported, mut after) = (Progress::new("exported"), 0, String::new());
    loop {
        let page =
            read(&collection, &after).await.inspect_err(|_| end("the export is incomplete: it has", exported))?;
        let text: String = page.data.iter().map(Line::write).collect();
        let mut stdout = std::io::stdout();
        match stdout.write_all(text.as_bytes()).and_then(|()| stdout.flush()) {
            Ok(()) => exported += page.data.len() as u64,
            Err(error) if error.kind() == ErrorKind::BrokenPipe => return Ok(()),
            Err(error) => return Err(Failure::operation(format!("cannot write to stdout: {error}"))),
        }
        progress.show(exported);
        let Some(last) = page.data.last().filter(|_| page.has_more) else { break };
        after = format!("&starting_after={}", segment(&last.id));
    }
    end("exported", exported);
    Ok(())
}

async fn read(collection: &Collection, after: &str) -> Result<Page, Failure> {
    let response = collection.send(Method::GET, &format!("?limit=100{after}"), None, RETRY_TIME).await?;
    let page = serde_json::from_slice(&response.body).ok().filter(|_| response.is_success());
    page.ok_or_else(|| collection.refusal(&response))
}

fn end(words: &str, exported: u64) {
    output::redraw("");
    output::note(&format!("{words} {}", counted(exported)));
}
