//! The attribute `#[quorate::entity]`. Use it through the package `quorate`, which its output refers to.
//!
//! ```text
//! arguments ─▶ Arguments ─┐            ┌─▶ expand: the enums, `impl Entity` and the typed calls
//! impl block ─────────────┴─▶ Block ───┴─▶ routes: `with_routes`
//! ```
//!
//! The output only connects the user's functions with `quorate::__private`. All behaviour is there, or in `Entity`.
//! So the trait stays the only model of an entity.
//!
//! A function is a command if it takes a `Draft`, and every other item goes to the trait. So a misspelt item is an
//! error, and never an unused helper. Routes are listed in the attribute, which shows all that is exposed in one place.
//! Commands, replies and rejections are stored by name, so bincode is refused.

#![warn(missing_docs)]

mod arguments;
mod block;
mod expand;
mod function;
mod mistake;
mod routes;
#[cfg(test)]
mod tests;

use arguments::Arguments;
use block::Block;
use mistake::Mistake;
use proc_macro2::TokenStream;

/// The arguments are `name = "…"`, and for routes `http = "/v1/…"`, `get(…)` and `post(…)`.
#[proc_macro_attribute]
pub fn entity(arguments: proc_macro::TokenStream, item: proc_macro::TokenStream) -> proc_macro::TokenStream {
    expand_entity(arguments.into(), item.into()).unwrap_or_else(Mistake::into_compile_error).into()
}

fn expand_entity(arguments: TokenStream, item: TokenStream) -> Result<TokenStream, Mistake> {
    let arguments = Arguments::parse(arguments)?;
    let block = Block::parse(item, &arguments)?;
    let mut output = expand::entity(&arguments.name, &block);
    if let Some(http) = &arguments.http {
        output.extend(routes::with_routes(http, &block)?);
    }
    Ok(output)
}
