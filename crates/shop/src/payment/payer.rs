//! What the gateway needs to know of the customer, besides the payment method.

use crate::fields::{Checks, PAYMENT_METHOD_CHARS_MAX};
use serde::{Deserialize, Serialize};

const RETURN_URL_CHARS_MAX: usize = 2048;
const TOKEN_PREFIX: &str = "ctoken_";

/// The data about the customer that the gateway needs, besides the payment method.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Payer {
    /// The gateway's id of the customer who has saved the payment method.
    pub gateway_customer: Option<String>,
    /// The page or app to which the bank sends the customer after a confirmation.
    pub return_url: Option<String>,
}

impl Payer {
    /// True if no field is set.
    pub fn is_empty(&self) -> bool {
        self.gateway_customer.is_none() && self.return_url.is_none()
    }

    /// Checks both fields. A blank one counts as absent, because forms send it so.
    pub(crate) fn check(self, checks: &mut Checks) -> Self {
        let gateway_customer =
            checks.optional_text("gateway_customer", self.gateway_customer, PAYMENT_METHOD_CHARS_MAX);
        let return_url = checks.optional_text("return_url", self.return_url, RETURN_URL_CHARS_MAX);
        if return_url.as_deref().is_some_and(|url| !is_absolute_url(url)) {
            checks.wrong("return_url", "must be an absolute URL without spaces, such as https://shop.example/paid");
        }
        Self { gateway_customer, return_url }
    }
}

/// True for a confirmation token of Stripe's Payment Element. Orders and payments store one as their payment method.
pub(crate) fn is_confirmation_token(payment_method: &str) -> bool {
    payment_method.starts_with(TOKEN_PREFIX)
}

/// The payment method of a request, or the confirmation token that it has in its place.
pub(crate) fn payment_source(checks: &mut Checks, payment_method: String, token: Option<String>) -> String {
    let Some(token) = checks.optional_text("confirmation_token", token, PAYMENT_METHOD_CHARS_MAX) else {
        return payment_method;
    };
    if !payment_method.is_empty() {
        checks.wrong("confirmation_token", "must not be given together with `payment_method`");
    } else if !is_confirmation_token(&token) {
        checks.wrong("confirmation_token", format!("must begin with `{TOKEN_PREFIX}`"));
    }
    token
}

/// Apps have schemes of their own, so any scheme is accepted. Their links need not have a valid host and port,
/// such as `myshop://paid:now` or `myshop:///paid`. The crate `url` refuses the first, and `http` the second.
fn is_absolute_url(url: &str) -> bool {
    let is_scheme = |scheme: &str| {
        scheme.starts_with(|c: char| c.is_ascii_alphabetic())
            && scheme.chars().all(|c| c.is_ascii_alphanumeric() || "+-.".contains(c))
    };
    let has_parts = url.split_once("://").is_some_and(|(scheme, rest)| is_scheme(scheme) && !rest.is_empty());
    has_parts && !url.contains(char::is_whitespace)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_of_apps_are_absolute_urls() {
        for url in ["https://shop.example/paid?a=1#b", "myshop://paid:now", "myshop:///paid"] {
            assert!(is_absolute_url(url), "{url}");
        }
        for url in ["/paid", "https://", "1app://paid", "https://shop.example/a b"] {
            assert!(!is_absolute_url(url), "{url}");
        }
    }
}
