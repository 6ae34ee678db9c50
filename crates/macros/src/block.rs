//! [`Block`]: the user's `impl` block, with its items sorted by their meaning.

use crate::{
    arguments::Arguments,
    function::{Command, Read, is_named, referent},
    mistake::Mistake,
};
use proc_macro2::{Span, TokenStream};
use quote::{ToTokens, format_ident, quote};
use syn::{FnArg, Ident, ImplItem, ImplItemFn, Item, ItemImpl, ReceiverKind, Signature, Type, parse_quote_spanned};

/// The items of `Entity` that the attribute writes.
const GENERATED: [&str; 7] = ["TYPE", "State", "Command", "Event", "Reply", "Rejection", "decide"];
/// The functions of `Entity` whose first parameter is `&Self::State`.
const OF_STATE: [&str; 5] = ["check", "rows", "listed", "exists", "is_in_progress"];

pub struct Block {
    /// The block with only the functions that stay in it: commands, reads and methods.
    pub inherent: ItemImpl,
    /// The last part of the type's path.
    pub type_name: Ident,
    pub state: Type,
    pub event: Type,
    pub commands: Vec<Command>,
    pub reads: Vec<Read>,
    /// The user's items of `impl Entity`.
    pub trait_items: Vec<TokenStream>,
}

impl Block {
    pub fn parse(item: TokenStream, arguments: &Arguments) -> Result<Self, Mistake> {
        let (mut inherent, type_name) = plain_impl(item)?;
        let (state, event) = evolved_types(&inherent)?;
        let items = std::mem::take(&mut inherent.items);
        check_lists(&items)?;
        let mut block = Self {
            inherent,
            type_name,
            state,
            event,
            commands: Vec::new(),
            reads: Vec::new(),
            trait_items: Vec::new(),
        };
        for item in items {
            check_not_generated(&item)?;
            match item {
                ImplItem::Fn(function) => block.add_function(function, arguments)?,
                other => block.trait_items.push(other.into_token_stream()),
            }
        }
        if block.commands.is_empty() {
            let message = "the entity has no command; add a function whose first parameter is `&mut Draft<Self>`";
            return Err(Mistake::new(&block.inherent.self_ty, message));
        }
        Ok(block)
    }

    /// The name of a generated item, such as `WalletCommand`.
    pub fn generated(&self, suffix: &str) -> Ident {
        format_ident!("{}{}", self.type_name, suffix, span = Span::call_site())
    }

    fn add_function(&mut self, mut function: ImplItemFn, arguments: &Arguments) -> Result<(), Mistake> {
        let name = function.sig.ident.clone();
        if function.sig.inputs.iter().any(is_draft) {
            let command = Command::parse(&mut function, &self.inherent.self_ty)?;
            if self.commands.iter().any(|other| other.stored_name == command.stored_name) {
                return Err(Mistake::new(name, format!("two commands have the name `{}`", command.stored_name)));
            }
            self.commands.push(command);
        } else if arguments.is_read(&name) {
            self.reads.push(Read::parse(&function, &self.inherent.self_ty)?);
        } else if function.sig.receiver().is_none() {
            self.trait_items.push(function.into_token_stream());
            return Ok(());
        } else if name == "evolve" || OF_STATE.iter().any(|known| name == known) {
            self.trait_items.push(forward_to_method(&function));
        } else {
            let message = format!(
                "`{name}` is no command, no read and no item of `Entity`. A command takes `&mut Draft<Self>` in place \
                 of `self`, a read is listed in `get(…)`, and a helper belongs in another `impl` block"
            );
            return Err(Mistake::new(name, message));
        }
        self.inherent.items.push(ImplItem::Fn(function));
        Ok(())
    }
}

fn plain_impl(item: TokenStream) -> Result<(ItemImpl, Ident), Mistake> {
    let misplaced = "put this attribute on a block like `impl Wallet { … }`";
    let Item::Impl(block) = syn::parse2(item)? else { return Err(Mistake::new(TokenStream::new(), misplaced)) };
    if let Some((path, _)) = &block.trait_ {
        return Err(Mistake::new(path, format!("{misplaced}, without a trait")));
    }
    if !block.generics.params.is_empty() {
        return Err(Mistake::new(&block.generics, "the short form cannot be generic; implement `Entity` yourself"));
    }
    let name = match &*block.self_ty {
        Type::Path(ty) => ty.path.segments.last().map(|last| last.ident.clone()),
        // A parameter of `macro_rules!` arrives in an invisible group.
        other => syn::parse2(other.to_token_stream()).ok(),
    };
    let name = name.ok_or_else(|| Mistake::new(&block.self_ty, misplaced))?;
    Ok((block, name))
}

/// The types of the state and of the event, from the signature of `evolve`.
fn evolved_types(block: &ItemImpl) -> Result<(Type, Type), Mistake> {
    let expected = "`fn evolve(&mut self, event: &Event)`";
    let evolve = block.items.iter().find_map(|item| match item {
        ImplItem::Fn(function) if function.sig.ident == "evolve" => Some(&function.sig),
        _ => None,
    });
    let evolve = evolve.ok_or_else(|| Mistake::new(&block.self_ty, format!("the entity needs {expected}")))?;
    let references: Vec<_> = evolve.inputs.iter().map(reference).collect();
    match &references[..] {
        [Some((true, state)), Some((false, event))] => Ok((state.clone(), event.clone())),
        _ => Err(Mistake::new(evolve, format!("write {expected}, or `fn evolve(state: &mut State, event: &Event)`"))),
    }
}

/// For a parameter that is a reference: true if it is mutable, and the type that it refers to.
fn reference(input: &FnArg) -> Option<(bool, Type)> {
    match input {
        FnArg::Receiver(receiver) => match &receiver.kind {
            ReceiverKind::Reference(_, _, mutability) => {
                Some((mutability.is_some(), parse_quote_spanned!(receiver.self_token.span=> Self)))
            }
            _ => None,
        },
        FnArg::Typed(typed) => match &*typed.ty {
            Type::Reference(reference) => Some((reference.mutability.is_some(), (*reference.elem).clone())),
            _ => None,
        },
    }
}

fn is_draft(input: &FnArg) -> bool {
    matches!(input, FnArg::Typed(typed) if is_named(referent(&typed.ty), "Draft"))
}

fn name_of(item: &ImplItem) -> Option<&Ident> {
    match item {
        ImplItem::Const(constant) => Some(&constant.ident),
        ImplItem::Fn(function) => Some(&function.sig.ident),
        ImplItem::Type(alias) => Some(&alias.ident),
        _ => None,
    }
}

fn check_lists(items: &[ImplItem]) -> Result<(), Mistake> {
    let find = |wanted: &str| items.iter().filter_map(name_of).find(|name| *name == wanted);
    match (find("rows"), find("LISTS_VERSION")) {
        (Some(rows), None) => Err(Mistake::new(rows, "`rows` has no effect without `const LISTS_VERSION: u16 = 1;`")),
        // Without the names, a query for a misspelt list would return an empty page.
        (Some(rows), Some(_)) if find("LISTS").is_none() => {
            Err(Mistake::new(rows, "name the lists of `rows`, as in `const LISTS: &[&str] = &[\"all\"];`"))
        }
        _ => Ok(()),
    }
}

fn check_not_generated(item: &ImplItem) -> Result<(), Mistake> {
    let Some(name) = name_of(item) else { return Ok(()) };
    if GENERATED.iter().any(|generated| name == generated) {
        return Err(Mistake::new(name, format!("`#[quorate::entity]` writes `{name}` itself; remove this item")));
    }
    Ok(())
}

/// The function of `Entity` that calls the user's method of the same name.
fn forward_to_method(method: &ImplItemFn) -> TokenStream {
    let Signature { ident: name, inputs, output, generics, .. } = &method.sig;
    let conditions = method.attrs.iter().filter(|attribute| attribute.path().is_ident("cfg"));
    let names: Vec<_> = (0..inputs.len()).map(|at| format_ident!("input_{at}")).collect();
    let types = inputs.iter().map(|input| match input {
        FnArg::Receiver(_) if name == "evolve" => quote!(&mut Self),
        FnArg::Receiver(_) => quote!(&Self),
        FnArg::Typed(typed) => typed.ty.to_token_stream(),
    });
    quote! {
        #(#conditions)*
        fn #name #generics(#(#names: #types),*) #output {
            Self::#name(#(#names),*)
        }
    }
}
