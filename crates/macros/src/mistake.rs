//! [`Mistake`]: an error in the user's code.

use proc_macro2::TokenStream;
use quote::ToTokens;

/// Becomes a compiler error. It keeps the wrong tokens, because a span has no position in a unit test.
#[derive(Debug)]
pub struct Mistake {
    /// The compiler underlines these tokens, or the whole attribute if there are none.
    pub at: TokenStream,
    pub message: String,
}

impl Mistake {
    pub fn new(at: impl ToTokens, message: impl Into<String>) -> Self {
        Self { at: at.into_token_stream(), message: message.into() }
    }

    pub fn into_compile_error(self) -> TokenStream {
        syn::Error::new_spanned(self.at, self.message).into_compile_error()
    }
}

impl From<syn::Error> for Mistake {
    fn from(error: syn::Error) -> Self {
        Self::new(syn::Ident::new("syntax", error.span()), error.to_string())
    }
}
