//! Writes the enums, `impl Entity` and the typed calls.
//!
//! The user's names and types keep their spans, so the compiler reports a missing trait at the user's line.

use crate::{
    block::Block,
    function::{Command, Field, Input},
};
use proc_macro2::{Span, TokenStream};
use quote::{quote, quote_spanned};
use syn::{Ident, LitStr, spanned::Spanned};

pub fn entity(name: &LitStr, block: &Block) -> TokenStream {
    let inherent = &block.inherent;
    let parts = [commands(block), replies(block), rejections(block), entity_impl(name, block), calls(block)];
    let checks = checks(name, block);
    quote!(#inherent #(#parts)* #checks)
}

/// A closure that takes the value of one command out of the enum of replies or of rejections.
pub fn unpack(of: &Ident, command: &Command) -> TokenStream {
    let variant = &command.variant;
    let any = local("any");
    let value = local("value");
    quote! {
        |#any| match #any {
            #of::#variant(#value) => ::core::option::Option::Some(#value),
            #[allow(unreachable_patterns)]
            _ => ::core::option::Option::None,
        }
    }
}

/// A variable that no parameter of the user can hide.
pub fn local(name: &str) -> Ident {
    Ident::new(name, Span::mixed_site())
}

/// A command without parameters has braces, too, so that it can get one later.
fn commands(block: &Block) -> TokenStream {
    let variants = block.commands.iter().map(|command| {
        let fields = command.fields().map(Field::declaration);
        variant(command, quote!({ #(#fields),* }))
    });
    stored_enum(block, "Command", variants)
}

fn replies(block: &Block) -> TokenStream {
    let variants = block.commands.iter().map(|command| {
        let reply = &command.reply;
        variant(command, quote!((#reply)))
    });
    let replies = stored_enum(block, "Reply", variants);
    quote!(#[derive(::core::clone::Clone)] #replies)
}

fn rejections(block: &Block) -> TokenStream {
    let name = block.generated("Rejection");
    let rejecting = || block.commands.iter().filter_map(|command| Some((command, command.rejection.as_ref()?)));
    let rejections = stored_enum(block, "Rejection", rejecting().map(|(command, ty)| variant(command, quote!((#ty)))));
    let value = local("value");
    let formatter = local("_formatter");
    let arms = rejecting().map(|(Command { variant, .. }, ty)| {
        quote!(Self::#variant(ref #value) => <#ty as ::core::fmt::Display>::fmt(#value, #formatter))
    });
    quote! {
        #[derive(::core::clone::Clone, ::core::fmt::Debug)]
        #rejections

        impl ::core::fmt::Display for #name {
            fn fmt(&self, #formatter: &mut ::core::fmt::Formatter<'_>) -> ::core::fmt::Result {
                match *self { #(#arms),* }
            }
        }
    }
}

/// The enum is public, because the block does not show the visibility of its type.
fn stored_enum(block: &Block, suffix: &str, variants: impl Iterator<Item = TokenStream>) -> TokenStream {
    let name = block.generated(suffix);
    let doc = format!("The `Entity::{suffix}` of `{}`.", block.type_name);
    quote! {
        #[doc = #doc]
        #[derive(::quorate::__private::serde::Serialize, ::quorate::__private::serde::Deserialize)]
        #[serde(crate = "::quorate::__private::serde")]
        #[allow(missing_docs, private_interfaces, unreachable_pub)]
        pub enum #name { #(#variants),* }
    }
}

fn variant(command: &Command, data: TokenStream) -> TokenStream {
    let Command { stored_name, variant, .. } = command;
    quote!(#[serde(rename = #stored_name)] #variant #data)
}

fn entity_impl(name: &LitStr, block: &Block) -> TokenStream {
    let Block { state, event, trait_items, .. } = block;
    let entity = &block.inherent.self_ty;
    // The `allow` of a block must also cover the items that move out of it.
    let attributes = block.inherent.attrs.iter().filter(|attribute| attribute.path().is_ident("allow"));
    let [commands, replies, rejections] = ["Command", "Reply", "Rejection"].map(|suffix| block.generated(suffix));
    let [before, command, context, draft] = ["state", "command", "_context", "draft"].map(local);
    let arms = block.commands.iter().map(|command| decide_arm(block, command, &draft, &context));
    quote! {
        #(#attributes)*
        impl ::quorate::Entity for #entity {
            const TYPE: &'static str = #name;
            type State = #state;
            type Command = #commands;
            type Event = #event;
            type Reply = #replies;
            type Rejection = #rejections;

            fn decide(
                #before: &Self::State,
                #command: Self::Command,
                #context: &::quorate::Context<'_>,
            ) -> ::quorate::Decision<Self> {
                let mut #draft = ::quorate::Draft::<Self>::new(#before);
                match #command { #(#arms)* }
            }

            #(#trait_items)*
        }
    }
}

fn decide_arm(block: &Block, command: &Command, draft: &Ident, context: &Ident) -> TokenStream {
    let Command { name, variant, .. } = command;
    let [commands, replies, rejections] = ["Command", "Reply", "Rejection"].map(|suffix| block.generated(suffix));
    let fields = command.fields().map(|field| &field.name);
    let inputs = command.inputs.iter().map(|input| match input {
        Input::Context => context,
        Input::Field(field) => &field.name,
    });
    let value = local("value");
    let accept = quote!(#draft.accept(#replies::#variant(#value)));
    let outcomes = match command.rejection {
        None => quote!(#value => #accept),
        Some(_) => quote! {
            ::core::result::Result::Ok(#value) => #accept,
            ::core::result::Result::Err(#value) => ::quorate::Decision::Reject(#rejections::#variant(#value)),
        },
    };
    quote!(#commands::#variant { #(#fields),* } => match Self::#name(&mut #draft, #(#inputs),*) { #outcomes },)
}

fn calls(block: &Block) -> TokenStream {
    let entity = &block.inherent.self_ty;
    let name = block.generated("Calls");
    let doc = format!("The commands of `{}`, as methods of its `EntityRef` and of `World::at`.", block.type_name);
    let methods = block.commands.iter().map(|command| call(block, command));
    quote! {
        #[doc = #doc]
        #[allow(dead_code, missing_docs, private_bounds, private_interfaces, unreachable_pub)]
        #[allow(clippy::too_many_arguments, clippy::wrong_self_convention)]
        pub trait #name: ::quorate::calls::Recipient<#entity> { #(#methods)* }

        impl<AnyRecipient: ::quorate::calls::Recipient<#entity>> #name for AnyRecipient {}
    }
}

fn call(block: &Block, command: &Command) -> TokenStream {
    let Command { name, variant, reply, .. } = command;
    let entity = &block.inherent.self_ty;
    let commands = block.generated("Command");
    // The rest can have examples, which would run twice.
    let summary = command.doc.split("\n\n").next().filter(|summary| !summary.is_empty()).into_iter();
    let names: Vec<_> = command.fields().map(|field| &field.name).collect();
    let types = command.fields().map(|field| &field.ty);
    let unpack_reply = unpack(&block.generated("Reply"), command);
    let (rejection, unpack_rejection) = match &command.rejection {
        Some(ty) => (ty.clone(), unpack(&block.generated("Rejection"), command)),
        None => (quote!(::core::convert::Infallible), quote!(|_| ::core::option::Option::None)),
    };
    let recipient = quote!(<Self as ::quorate::calls::Recipient<#entity>>);
    quote! {
        #(#[doc = #summary])*
        fn #name(self, #(#names: #types),*) -> #recipient::Output<#reply, #rejection> {
            #recipient::send::<#reply, #rejection>(
                self,
                #commands::#variant { #(#names),* },
                ::quorate::__private::Unpack { reply: #unpack_reply, rejection: #unpack_rejection },
            )
        }
    }
}

/// Finds the mistakes that only show in types and constants.
fn checks(name: &LitStr, block: &Block) -> TokenStream {
    let entity = &block.inherent.self_ty;
    let without_rejection = block.commands.iter().filter(|command| command.rejection.is_none());
    // An `Err` behind an alias would be a reply, and its events would be committed.
    let aliases = without_rejection.map(|Command { reply, .. }| {
        let is_result = quote!(<::quorate::__private::Probe<#reply>>::IS_RESULT);
        quote_spanned! {reply.span()=>
            const _: () = ::core::assert!(!#is_result, "write `Result<Reply, Rejection>` here, without an alias");
        }
    });
    let has_names =
        quote!(::core::matches!(<#entity as ::quorate::Entity>::CODEC, ::quorate::entity::Codec::MessagePack));
    let codec = quote_spanned! {name.span()=>
        const _: () = ::core::assert!(#has_names, "commands are stored by name, which needs the default `CODEC`");
    };
    quote! {
        #[allow(clippy::assertions_on_constants)]
        const _: () = {
            #[allow(unused_imports)]
            use ::quorate::__private::NoResult as _;
            #(#aliases)*
            #codec
        };
    }
}
