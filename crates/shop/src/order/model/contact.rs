//! How to reach the customer, and where to send the order.

use crate::fields::{Checks, filled};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

const EMAIL_CHARS_MAX: usize = 254;
const LINE_CHARS_MAX: usize = 200;
const CODE_CHARS_MAX: usize = 32;

/// All of it may change until the order is erased.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Contact {
    /// The customer's e-mail address.
    pub email: Option<String>,
    /// The address to send the items to.
    pub shipping_address: Option<Address>,
    /// The address for the invoice.
    pub billing_address: Option<Address>,
}

/// A postal address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"name": "Ada Lovelace", "line1": "12 St James's Square", "city": "London", "postal_code": "SW1Y 4LB", "country": "GB"}))]
pub struct Address {
    /// Person or company.
    #[serde(default)]
    #[schema(max_length = 200, pattern = r"^[^\u0000-\u001f\u007f-\u009f]*$")]
    pub name: Option<String>,
    /// Street and number, or post office box.
    #[schema(min_length = 1, max_length = 200, pattern = r"^[^\u0000-\u001f\u007f-\u009f]+$")]
    pub line1: String,
    /// Apartment, suite or building.
    #[serde(default)]
    #[schema(max_length = 200, pattern = r"^[^\u0000-\u001f\u007f-\u009f]*$")]
    pub line2: Option<String>,
    /// City, town or village.
    #[schema(min_length = 1, max_length = 200, pattern = r"^[^\u0000-\u001f\u007f-\u009f]+$")]
    pub city: String,
    /// State, province or county.
    #[serde(default)]
    #[schema(max_length = 200, pattern = r"^[^\u0000-\u001f\u007f-\u009f]*$")]
    pub state: Option<String>,
    /// Postal code or ZIP code.
    #[serde(default)]
    #[schema(max_length = 32, pattern = r"^[^\u0000-\u001f\u007f-\u009f]*$")]
    pub postal_code: Option<String>,
    /// ISO 3166-1 alpha-2 code. It is stored in capitals.
    #[schema(pattern = "^[A-Za-z]{2}$")]
    pub country: String,
    /// Phone number, in any format.
    #[serde(default)]
    #[schema(max_length = 32, pattern = r"^[^\u0000-\u001f\u007f-\u009f]*$")]
    pub phone: Option<String>,
}

impl Contact {
    /// Tidies what a customer has typed into a form, and checks it. Blank fields and blank addresses count as absent.
    pub(crate) fn checked(self, checks: &mut Checks) -> Self {
        let contact = Self {
            email: self.email.and_then(filled),
            shipping_address: self.shipping_address.and_then(Address::tidy),
            billing_address: self.billing_address.and_then(Address::tidy),
        };
        contact.check(checks);
        contact
    }

    pub(crate) fn check(&self, checks: &mut Checks) {
        if let Some(email) = &self.email {
            let is_fine = |c: char| c != '@' && c != ' ' && c != '\u{a0}' && !c.is_control();
            let is_address = email.split_once('@').is_some_and(|(name, host)| {
                !name.is_empty() && !host.is_empty() && name.chars().chain(host.chars()).all(is_fine)
            });
            if !is_address || email.chars().count() > EMAIL_CHARS_MAX {
                checks.wrong("email", format!("must be an e-mail address of at most {EMAIL_CHARS_MAX} characters"));
            }
        }
        for (field, address) in
            [("shipping_address", &self.shipping_address), ("billing_address", &self.billing_address)]
        {
            if let Some(address) = address {
                address.check(field, checks);
            }
        }
    }
}

impl Address {
    /// `None` if nothing is filled in but the country, which forms preselect.
    fn tidy(self) -> Option<Self> {
        let address = Self {
            name: self.name.and_then(filled),
            line1: self.line1.trim().to_owned(),
            line2: self.line2.and_then(filled),
            city: self.city.trim().to_owned(),
            state: self.state.and_then(filled),
            postal_code: self.postal_code.and_then(filled),
            country: self.country.trim().to_ascii_uppercase(),
            phone: self.phone.and_then(filled),
        };
        let Self { name, line1, line2, city, state, postal_code, phone, .. } = &address;
        let has_optional = [name, line2, state, postal_code, phone].into_iter().any(Option::is_some);
        (has_optional || !line1.is_empty() || !city.is_empty()).then_some(address)
    }

    pub(crate) fn check(&self, field: &str, checks: &mut Checks) {
        let texts = [
            ("name", self.name.as_deref(), LINE_CHARS_MAX),
            ("line1", Some(self.line1.as_str()), LINE_CHARS_MAX),
            ("line2", self.line2.as_deref(), LINE_CHARS_MAX),
            ("city", Some(self.city.as_str()), LINE_CHARS_MAX),
            ("state", self.state.as_deref(), LINE_CHARS_MAX),
            ("postal_code", self.postal_code.as_deref(), CODE_CHARS_MAX),
            ("phone", self.phone.as_deref(), CODE_CHARS_MAX),
        ];
        for (name, text, chars_max) in texts {
            if let Some(text) = text {
                checks.text(format!("{field}.{name}"), text, chars_max);
            }
        }
        if self.country.len() != 2 || !self.country.bytes().all(|letter| letter.is_ascii_uppercase()) {
            checks.wrong(format!("{field}.country"), "must be an ISO 3166-1 code of two letters, such as GB");
        }
    }
}
