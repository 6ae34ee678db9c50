//! [`Command`] and [`Read`]: the signatures of the user's functions.

use crate::{
    arguments::{is_segment, text},
    mistake::Mistake,
};
use proc_macro2::{Group, TokenStream, TokenTree};
use quote::{ToTokens, quote};
use syn::{
    Attribute, FnArg, GenericArgument, Ident, ImplItemFn, Meta, Pat, PatType, PathArguments, PathSegment, ReturnType,
    Token, Type, ext::IdentExt, parse_quote, punctuated::Punctuated,
};

/// The methods of `EntityRef`. Each of them would hide a typed call with its name.
const RESERVED: [&str; 15] = [
    "ask",
    "ask_and_settle",
    "ask_and_settle_at_owner",
    "ask_if",
    "ask_once",
    "ask_once_with",
    "ask_with",
    "changed",
    "clone",
    "events",
    "history",
    "id",
    "new_events",
    "state",
    "until_told",
];

/// A function that takes a `Draft`. Its types have no `Self`, so they can be used outside of the block.
pub struct Command {
    pub name: Ident,
    /// The name in stored values and in the route.
    pub stored_name: String,
    pub variant: Ident,
    pub doc: String,
    /// The parameters after the draft.
    pub inputs: Vec<Input>,
    pub reply: TokenStream,
    pub rejection: Option<TokenStream>,
}

pub enum Input {
    Context,
    Field(Field),
}

/// A parameter that is a part of the command.
pub struct Field {
    pub name: Ident,
    /// The name in stored values and in a request's body.
    pub stored_name: String,
    pub ty: TokenStream,
    pub serde: Vec<Meta>,
    pub is_required: bool,
}

/// A function that `get(…)` names.
pub struct Read {
    pub name: Ident,
    pub doc: String,
    pub output: TokenStream,
}

impl Command {
    /// Also removes the `serde` attributes from `function`, where the compiler would refuse them.
    pub fn parse(function: &mut ImplItemFn, entity: &Type) -> Result<Self, Mistake> {
        check_plain(function)?;
        let name = function.sig.ident.clone();
        if RESERVED.iter().any(|reserved| name == reserved) {
            return Err(Mistake::new(&name, format!("`EntityRef` has a method `{name}`; rename this command")));
        }
        let serde = take_serde(&mut function.attrs, &["rename"])?;
        let stored_name = stored_name(&name, &serde)?;
        if !is_segment(&stored_name) {
            return Err(Mistake::new(name, "a command's name may have only ASCII letters, digits, `_` and `-`"));
        }
        let mut inputs = Vec::new();
        for (at, input) in function.sig.inputs.iter_mut().enumerate() {
            match input {
                FnArg::Typed(typed) if at > 0 => inputs.push(Input::parse(typed, entity)?),
                FnArg::Typed(typed) if is_mutable_draft(&typed.ty) => {}
                _ => return Err(Mistake::new(input, "the first parameter of a command must be `&mut Draft<Self>`")),
            }
        }
        let output = output(function)?;
        let (reply, rejection) = split_result(&output)?;
        Ok(Self {
            variant: variant(&name)?,
            name,
            stored_name,
            doc: doc(&function.attrs),
            inputs,
            reply: without_self(reply.to_token_stream(), entity),
            rejection: rejection.map(|rejection| without_self(rejection.to_token_stream(), entity)),
        })
    }

    pub fn fields(&self) -> impl Iterator<Item = &Field> {
        self.inputs.iter().filter_map(|input| match input {
            Input::Field(field) => Some(field),
            Input::Context => None,
        })
    }
}

impl Input {
    fn parse(input: &mut PatType, entity: &Type) -> Result<Self, Mistake> {
        match &*input.ty {
            Type::Reference(reference) if is_named(&reference.elem, "Context") => return Ok(Self::Context),
            ty if is_named(ty, "Context") && matches!(last_arguments(ty)[..], [GenericArgument::Lifetime(_)]) => {
                return Err(Mistake::new(ty, "take the context by reference: `&Context<'_>`"));
            }
            Type::Reference(_) | Type::ImplTrait(_) => {
                let message = "a command is stored, so its parameters need owned types, such as `String` for `&str`";
                return Err(Mistake::new(&input.ty, message));
            }
            _ => {}
        }
        let Pat::Ident(pattern) = &*input.pat else {
            return Err(Mistake::new(&input.pat, "a parameter is stored by its name, so it cannot be a pattern"));
        };
        let serde = take_serde(&mut input.attrs, &["default", "rename"])?;
        let has_default = serde.iter().any(|option| option.path().is_ident("default"));
        Ok(Self::Field(Field {
            name: pattern.ident.clone(),
            stored_name: stored_name(&pattern.ident, &serde)?,
            ty: without_self(input.ty.to_token_stream(), entity),
            is_required: !has_default && !is_named(&input.ty, "Option"),
            serde,
        }))
    }
}

impl Field {
    /// The field of a struct or a variant.
    pub fn declaration(&self) -> TokenStream {
        let Self { name, ty, serde, .. } = self;
        quote!(#(#[serde(#serde)])* #name: #ty)
    }
}

impl Read {
    pub fn parse(function: &ImplItemFn, entity: &Type) -> Result<Self, Mistake> {
        check_plain(function)?;
        let name = function.sig.ident.clone();
        if name == "state" {
            return Err(Mistake::new(name, "`get(state)` is the route of the whole state; rename this read"));
        }
        if !is_segment(&name.unraw().to_string()) {
            return Err(Mistake::new(name, "a read's name may have only ASCII letters, digits and `_`"));
        }
        if function.sig.inputs.len() != 1 {
            return Err(Mistake::new(&function.sig, "a read takes only the state, as in `fn balance(&self) -> u64`"));
        }
        let output = output(function)?;
        if is_named(&output, "Result") {
            return Err(Mistake::new(output, "a read cannot fail; return an `Option`, or an enum of your own"));
        }
        Ok(Self { name, doc: doc(&function.attrs), output: without_self(output.to_token_stream(), entity) })
    }
}

/// True if the last part of the type's path is `name`.
pub fn is_named(ty: &Type, name: &str) -> bool {
    last_segment(ty).is_some_and(|last| last.ident == name)
}

/// The type behind a reference, or the type itself.
pub fn referent(ty: &Type) -> &Type {
    match ty {
        Type::Reference(reference) => &reference.elem,
        other => other,
    }
}

fn is_mutable_draft(ty: &Type) -> bool {
    matches!(ty, Type::Reference(reference) if reference.mutability.is_some() && is_named(&reference.elem, "Draft"))
}

fn last_segment(ty: &Type) -> Option<&PathSegment> {
    match ty {
        Type::Path(ty) => ty.path.segments.last(),
        Type::Group(group) => last_segment(&group.elem),
        _ => None,
    }
}

fn last_arguments(ty: &Type) -> Vec<&GenericArgument> {
    match last_segment(ty).map(|last| &last.arguments) {
        Some(PathArguments::AngleBracketed(arguments)) => arguments.args.iter().collect(),
        _ => Vec::new(),
    }
}

fn check_plain(function: &ImplItemFn) -> Result<(), Mistake> {
    if let Some(keyword) = &function.sig.asyncness {
        return Err(Mistake::new(keyword, "an entity is pure, so it cannot be `async`; do I/O in an `Effect::job`"));
    }
    if !function.sig.generics.params.is_empty() {
        return Err(Mistake::new(&function.sig.generics, "a command or a read cannot be generic"));
    }
    match function.attrs.iter().find(|attribute| attribute.path().is_ident("cfg")) {
        Some(condition) => Err(Mistake::new(condition, "a command or a read cannot have `cfg`; all nodes need it")),
        None => Ok(()),
    }
}

fn output(function: &ImplItemFn) -> Result<Type, Mistake> {
    match &function.sig.output {
        ReturnType::Default => Ok(parse_quote!(())),
        ReturnType::Type(_, ty) if matches!(**ty, Type::ImplTrait(_)) => {
            Err(Mistake::new(ty, "name the type that this function returns"))
        }
        ReturnType::Type(_, ty) => Ok((**ty).clone()),
    }
}

/// The reply and the rejection in a command's return type.
fn split_result(output: &Type) -> Result<(&Type, Option<&Type>), Mistake> {
    let (reply, rejection) = match last_arguments(output)[..] {
        _ if !is_named(output, "Result") => (output, None),
        [GenericArgument::Type(reply), GenericArgument::Type(rejection)] => (reply, Some(rejection)),
        _ => return Err(Mistake::new(output, "name both types, as in `Result<Reply, Rejection>`")),
    };
    if let Some(borrowed) = [Some(reply), rejection].into_iter().flatten().find(|ty| matches!(ty, Type::Reference(_))) {
        let message = "replies and rejections are stored, so they need owned types, such as `String` for `&str`";
        return Err(Mistake::new(borrowed, message));
    }
    Ok((reply, rejection))
}

/// Removes the `serde` attributes, and returns their options. Others than `allowed` would make OpenAPI wrong.
fn take_serde(attributes: &mut Vec<Attribute>, allowed: &[&str]) -> Result<Vec<Meta>, Mistake> {
    let mut options = Vec::new();
    for attribute in attributes.extract_if(.., |attribute| attribute.path().is_ident("serde")) {
        options.extend(attribute.parse_args_with(Punctuated::<Meta, Token![,]>::parse_terminated)?);
    }
    match options.iter().find(|option| !allowed.iter().any(|name| option.path().is_ident(name))) {
        Some(other) => Err(Mistake::new(other, format!("`serde` takes only `{}` here", allowed.join("` and `")))),
        None => Ok(options),
    }
}

fn stored_name(name: &Ident, serde: &[Meta]) -> Result<String, Mistake> {
    match serde.iter().find(|option| option.path().is_ident("rename")) {
        Some(rename) => Ok(text(rename)?.value()),
        None => Ok(name.unraw().to_string()),
    }
}

/// `top_up` becomes `TopUp`.
fn variant(name: &Ident) -> Result<Ident, Mistake> {
    let mut camel = String::new();
    for word in name.unraw().to_string().split('_') {
        let mut letters = word.chars();
        camel.extend(letters.next().map(|first| first.to_ascii_uppercase()));
        camel.extend(letters);
    }
    match syn::parse_str::<Ident>(&camel) {
        Ok(_) => Ok(Ident::new(&camel, name.span())),
        Err(_) => Err(Mistake::new(name, format!("`{camel}` cannot be the name of a variant; rename this command"))),
    }
}

/// The text of the doc comment.
fn doc(attributes: &[Attribute]) -> String {
    let lines = attributes.iter().filter(|attribute| attribute.path().is_ident("doc"));
    let lines = lines.filter_map(|attribute| text(&attribute.meta).ok()).map(|line| line.value());
    let lines: Vec<_> = lines.map(|line| line.strip_prefix(' ').unwrap_or(&line).to_owned()).collect();
    lines.join("\n")
}

/// Replaces `Self` by the entity's type.
fn without_self(tokens: TokenStream, entity: &Type) -> TokenStream {
    let replace = |token| match token {
        TokenTree::Ident(word) if word == "Self" => entity.to_token_stream(),
        TokenTree::Group(group) => {
            let mut replaced = Group::new(group.delimiter(), without_self(group.stream(), entity));
            replaced.set_span(group.span());
            replaced.into_token_stream()
        }
        other => other.into_token_stream(),
    };
    tokens.into_iter().map(replace).collect()
}
