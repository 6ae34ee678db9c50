//! Translates an operation into a path and a form.

use crate::{
    gateway::{
        Error,
        messages::{GatewayRequest, Operation, operation_of},
    },
    payment::Payer,
};
use bytes::Bytes;
use hyper::Method;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

/// One request, before headers.
#[derive(Debug)]
pub struct Call {
    /// `GET` for a query, `POST` for other operations.
    pub method: Method,
    /// The escaped path below the gateway's base URL.
    pub path: String,
    /// The body; empty for a query.
    pub form: Form,
}

/// `application/x-www-form-urlencoded`.
#[derive(Debug, Clone, Default)]
pub struct Form(String);

impl Call {
    /// The calls to make, one after the other, until one finds the operation: the gateway may support only queries by
    /// key.
    ///
    /// # Errors
    /// As [`Self::of`].
    pub fn all(request: &GatewayRequest) -> Result<impl Iterator<Item = Self>, Error> {
        Ok(Self::for_authorization(request).into_iter().chain([Self::of(request)?]))
    }

    /// Asks for the current state of an authorization by its reference. A query by key repeats the first
    /// answer, which stays "requires action" even after the customer has confirmed.
    pub fn for_authorization(request: &GatewayRequest) -> Option<Self> {
        let asks = request.operation == Operation::Query && operation_of(&request.key) == Some(Operation::Authorize);
        let reference = request.authorization.as_deref().filter(|_| asks)?;
        let path = format!("/v1/payment_intents/{}", escaped(reference));
        Some(Self { method: Method::GET, path, form: Form::default() })
    }

    /// Asks for the current state of a pending operation by the id that the gateway gave it.
    pub(super) fn for_reference(request: &GatewayRequest, reference: &str) -> Self {
        let objects = if operation_of(&request.key) == Some(Operation::Refund) { "refunds" } else { "payment_intents" };
        Self { method: Method::GET, path: format!("/v1/{objects}/{}", escaped(reference)), form: Form::default() }
    }

    /// Like [`Self::of`]. An authorization also names the payer.
    pub(super) fn for_payer(request: &GatewayRequest, payer: &Payer) -> Result<Self, Error> {
        let mut call = Self::of(request)?;
        for (name, value) in [("customer", &payer.gateway_customer), ("return_url", &payer.return_url)] {
            if let Some(value) = value.as_ref().filter(|_| request.operation == Operation::Authorize) {
                call.form.field(name, value);
            }
        }
        Ok(call)
    }

    /// # Errors
    /// [`Error::Fatal`] for a capture, void or refund without an authorization to refer to.
    pub fn of(request: &GatewayRequest) -> Result<Self, Error> {
        let amount = request.amount.amount().to_string();
        let mut form = Form::default();
        let path = match request.operation {
            Operation::Authorize => {
                form.field("amount", &amount);
                form.field("currency", &request.amount.currency().code().to_ascii_lowercase());
                form.field("payment_method", &request.payment_method);
                form.field("capture", if request.capture { "true" } else { "false" });
                form.field("metadata[payment_id]", request.payment_id());
                // `payment_id` is always ours: people find the payment at the gateway by it.
                for (key, value) in request.metadata.iter().filter(|(key, _)| *key != "payment_id") {
                    form.field(&format!("metadata[{key}]"), value);
                }
                "/v1/payment_intents".to_owned()
            }
            Operation::Capture => {
                form.field("amount_to_capture", &amount);
                format!("/v1/payment_intents/{}/capture", escaped(authorization(request)?))
            }
            Operation::Void => format!("/v1/payment_intents/{}/cancel", escaped(authorization(request)?)),
            Operation::Refund => {
                form.field("payment_intent", authorization(request)?);
                form.field("amount", &amount);
                "/v1/refunds".to_owned()
            }
            Operation::Query => {
                let path = format!("/v1/operations/{}", escaped(&request.key));
                return Ok(Self { method: Method::GET, path, form });
            }
        };
        Ok(Self { method: Method::POST, path, form })
    }
}

fn authorization(request: &GatewayRequest) -> Result<&str, Error> {
    let missing = || Error::Fatal(format!("{} has no authorization to refer to", request.operation));
    request.authorization.as_deref().ok_or_else(missing)
}

impl Form {
    pub(crate) fn field(&mut self, name: &str, value: &str) {
        if !self.0.is_empty() {
            self.0.push('&');
        }
        self.0.push_str(&form_encoded(name));
        self.0.push('=');
        self.0.push_str(&form_encoded(value));
    }

    /// Leaves out the fields whose names begin with `prefix`.
    pub(crate) fn without(&self, prefix: &str) -> Self {
        Self(self.0.split('&').filter(|field| !field.starts_with(prefix)).collect::<Vec<_>>().join("&"))
    }

    pub fn into_body(self) -> Bytes {
        self.0.into()
    }
}

/// The form serializer of the WHATWG URL standard.
fn form_encoded(text: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'*').remove(b'-').remove(b'.').remove(b'_');
    utf8_percent_encode(text, ESCAPED).to_string().replace("%20", "+")
}

/// Escapes `text` as one segment of a path, or as a value in a query.
pub fn escaped(text: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~').remove(b':');
    utf8_percent_encode(text, ESCAPED).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Money, gateway::messages as gateway};

    fn call(operation: Operation) -> Call {
        let request = GatewayRequest {
            operation,
            key: gateway::key("pay_1", operation, 2),
            payment_method: "pm card/ö+&=".into(),
            amount: Money::new(1999, "KWD".parse().expect("known")).expect("in range"),
            capture: false,
            authorization: Some("pi_1/..".into()),
            metadata: [("cart", "a b"), ("payment_id", "pay_2")].map(|(k, v)| (k.to_owned(), v.to_owned())).into(),
        };
        Call::of(&request).expect("complete")
    }

    #[test]
    fn an_authorization_is_a_form_with_the_payments_id() {
        let call = call(Operation::Authorize);
        assert_eq!((call.method, call.path.as_str()), (Method::POST, "/v1/payment_intents"));
        let expected = "amount=1999&currency=kwd&payment_method=pm+card%2F%C3%B6%2B%26%3D&capture=false\
                        &metadata%5Bpayment_id%5D=pay_1&metadata%5Bcart%5D=a+b";
        assert_eq!(call.form.0, expected);
    }

    #[test]
    fn an_amount_can_be_captured_with_its_authorization() {
        let request = GatewayRequest {
            operation: Operation::Authorize,
            key: gateway::key("pay_1", Operation::Authorize, 1),
            payment_method: "pm".into(),
            amount: Money::new(1, "USD".parse().expect("known")).expect("in range"),
            capture: true,
            authorization: None,
            metadata: Default::default(),
        };
        assert!(Call::of(&request).expect("complete").form.0.contains("&capture=true&"));
    }

    #[test]
    fn what_follows_refers_to_the_authorization_and_cannot_leave_its_place() {
        let capture = call(Operation::Capture);
        assert_eq!(capture.path, "/v1/payment_intents/pi_1%2F../capture");
        assert_eq!(capture.form.0, "amount_to_capture=1999");
        let void = call(Operation::Void);
        assert_eq!((void.path.as_str(), void.form.0.as_str()), ("/v1/payment_intents/pi_1%2F../cancel", ""));
        let refund = call(Operation::Refund);
        assert_eq!(
            (refund.path.as_str(), refund.form.0.as_str()),
            ("/v1/refunds", "payment_intent=pi_1%2F..&amount=1999")
        );
        let query = call(Operation::Query);
        assert_eq!((query.method, query.path.as_str()), (Method::GET, "/v1/operations/pay_1:query-2"));
    }

    #[test]
    fn an_authorization_that_has_a_name_is_asked_for_by_it() {
        let of = |asked: Operation, authorization: Option<&str>| {
            let request = GatewayRequest {
                operation: Operation::Query,
                key: gateway::key("pay_1", asked, 1),
                payment_method: "pm".into(),
                amount: Money::new(1, "USD".parse().expect("known")).expect("in range"),
                capture: false,
                authorization: authorization.map(str::to_owned),
                metadata: Default::default(),
            };
            Call::for_authorization(&request).map(|call| call.path)
        };
        assert_eq!(of(Operation::Authorize, Some("pi_1")).as_deref(), Some("/v1/payment_intents/pi_1"));
        assert_eq!((of(Operation::Authorize, None), of(Operation::Capture, Some("pi_1"))), (None, None));
    }

    #[test]
    fn nothing_is_captured_without_an_authorization() {
        let request = GatewayRequest {
            operation: Operation::Capture,
            key: "pay_1:capture".into(),
            payment_method: "pm".into(),
            amount: Money::new(1, "USD".parse().expect("known")).expect("in range"),
            capture: false,
            authorization: None,
            metadata: Default::default(),
        };
        assert!(matches!(Call::of(&request), Err(Error::Fatal(_))));
    }
}
