//! Writes the function `with_routes`.
//!
//! `Builder::entity` sees only the trait, so it cannot register routes. The compiler warns if nobody calls this
//! function, unless a library exports the type.

use crate::{
    arguments::Http,
    block::Block,
    expand::{local, unpack},
    function::{Command, Field, Read},
    mistake::Mistake,
};
use proc_macro2::TokenStream;
use quote::{quote, quote_spanned};
use syn::{Ident, ext::IdentExt};

pub fn with_routes(http: &Http, block: &Block) -> Result<TokenStream, Mistake> {
    let entity = &block.inherent.self_ty;
    let path = &http.path;
    let mut routes = Vec::new();
    for name in &http.get {
        routes.push(get(name, block)?);
    }
    for name in &http.post {
        let command = block.commands.iter().find(|command| command.name == *name);
        let unknown =
            || Mistake::new(name, format!("this block has no command `{name}`; a command takes `&mut Draft<Self>`"));
        let command = command.ok_or_else(unknown)?;
        if block.reads.iter().any(|read| read.name.unraw() == command.stored_name) {
            return Err(Mistake::new(name, format!("a read has the name `{}`, too", command.stored_name)));
        }
        routes.push(post(command, block));
    }
    let body = quote! {
        #[allow(unused_imports)]
        use ::quorate::__private::http::NoSchema as _;
        ::quorate::__private::http::Routes::<Self>::new(#path) #(#routes)*
    };
    // With a span of the user's, the compiler warns if nobody calls the function.
    Ok(quote_spanned! {path.span()=>
        impl #entity {
            /// This entity type with its HTTP routes, for `Builder::app`.
            pub fn with_routes() -> impl ::quorate::App { #body }
        }
    })
}

fn get(name: &Ident, block: &Block) -> Result<TokenStream, Mistake> {
    let state = local("state");
    let found = local("found");
    if name == "state" {
        let schema = schema(&quote!(<Self as ::quorate::Entity>::State));
        return Ok(quote!(.get_state(#schema)));
    }
    let read = block.reads.iter().find(|read| read.name == *name);
    let unknown = || Mistake::new(name, format!("this block has no read `{name}`, such as `fn {name}(&self) -> u64`"));
    let Read { name, doc, output } = read.ok_or_else(unknown)?;
    let operation = operation(&name.unraw().to_string(), doc, output);
    let value = quote_spanned!(name.span()=> &Self::#name(#state));
    Ok(quote!(.get(#operation, |#state, #found| #found.respond(#value))))
}

fn post(command: &Command, block: &Block) -> TokenStream {
    let Command { stored_name, variant, doc, reply, .. } = command;
    let operation = operation(stored_name, doc, reply);
    let commands = block.generated("Command");
    let body = block.generated("RequestBody");
    let bytes = local("bytes");
    let names: Vec<_> = command.fields().map(|field| &field.name).collect();
    let declarations = command.fields().map(Field::declaration);
    let parameters = command.fields().map(|Field { stored_name, ty, is_required, .. }| {
        let schema = schema(ty);
        quote!(::quorate::__private::http::Parameter { name: #stored_name, is_required: #is_required, schema: #schema })
    });
    let unpack_reply = unpack(&block.generated("Reply"), command);
    quote! {
        .post::<#reply>(
            #operation,
            ::std::vec![#(#parameters),*],
            |#bytes| {
                // A stored command may have unknown fields, but a request may not.
                #[derive(::quorate::__private::serde::Deserialize)]
                #[serde(crate = "::quorate::__private::serde", deny_unknown_fields)]
                struct #body { #(#declarations),* }

                let #body { #(#names),* } = ::quorate::__private::http::parse(#bytes)?;
                ::core::result::Result::Ok(#commands::#variant { #(#names),* })
            },
            #unpack_reply,
        )
    }
}

fn operation(name: &str, doc: &str, output: &TokenStream) -> TokenStream {
    let output = schema(output);
    quote!(::quorate::__private::http::Operation { name: #name, doc: #doc, output: #output })
}

fn schema(ty: &TokenStream) -> TokenStream {
    quote!(<::quorate::__private::Probe<#ty>>::schema())
}
