//! Reads Stripe's lists, page by page.

use super::{
    api::{Api, id_of},
    localstripe,
};
use crate::gateway::{Error, http::call::escaped};
use serde_json::Value;
use std::time::Duration;

pub(crate) const REFUNDS: &str = "/v1/refunds";
pub(crate) const DISPUTES: &str = "/v1/disputes";
/// The filter by date. It is the last parameter of its request.
pub(crate) const SINCE: &str = "&created%5Bgte%5D=";
/// Objects in one page. The page must fit into [`quorate_client::outbound::ANSWER_BYTES_MAX`].
const PAGE_SIZE: usize = 25;
/// The page sizes of further tries: much metadata can make a page too large, and Stripe can be busy.
const SMALLER_SIZES: [usize; 2] = [5, 1];
const PAUSE: Duration = Duration::from_millis(250);
/// Maximum number of pages of the refunds of one intent.
const PAGES_MAX: usize = 40;

pub(super) struct Page {
    pub objects: Vec<Value>,
    /// The id after which the next page starts; `None` on the last page.
    pub next: Option<String>,
}

impl Api {
    /// All refunds of an intent, newest first.
    pub async fn refunds_of(&self, intent: &str) -> Result<Vec<Value>, Error> {
        let first = format!("{REFUNDS}?payment_intent={}&limit={PAGE_SIZE}", escaped(intent));
        let (mut all, mut after) = (Vec::new(), None);
        for _ in 0..PAGES_MAX {
            let page = Page::of(self.get(starting_after(first.clone(), after.as_deref())).await?)?;
            all.extend(page.objects);
            after = page.next;
            if after.is_none() {
                return Ok(all);
            }
        }
        Err(Error::Fatal(format!("{intent} has more than {} refunds at Stripe", PAGES_MAX * PAGE_SIZE)))
    }

    /// One page of the account's objects that were created at `since_s` or later.
    pub async fn created_since(&self, list: &str, since_s: u64, after: Option<&str>) -> Result<Page, Error> {
        let mut read = self.page_since(list, since_s, after, PAGE_SIZE).await;
        for size in SMALLER_SIZES {
            if matches!(read, Err(Error::Unanswered(_))) {
                tokio::time::sleep(PAUSE).await;
                read = self.page_since(list, since_s, after, size).await;
            }
        }
        read
    }

    async fn page_since(&self, list: &str, since_s: u64, after: Option<&str>, size: usize) -> Result<Page, Error> {
        let page = starting_after(format!("{list}?limit={size}"), after);
        let mut page = Page::of(self.get(format!("{page}{SINCE}{since_s}")).await?)?;
        if self.may_be_localstripe {
            localstripe::drop_older(&mut page.objects, since_s);
        }
        Ok(page)
    }
}

impl Page {
    fn of(mut list: Value) -> Result<Self, Error> {
        let unreadable = || Error::Unanswered("Stripe's list cannot be read".into());
        let Value::Array(objects) = list["data"].take() else { return Err(unreadable()) };
        let next = match list["has_more"] == true {
            true => Some(id_of(objects.last().ok_or_else(unreadable)?)?),
            false => None,
        };
        Ok(Self { objects, next })
    }
}

fn starting_after(path: String, after: Option<&str>) -> String {
    match after {
        Some(id) => format!("{path}&starting_after={}", escaped(id)),
        None => path,
    }
}
