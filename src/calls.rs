//! The typed calls of [`#[quorate::entity]`](macro@crate::entity). docs/rust/short-form.md is the guide.

use crate::{
    AskError, AskOptions, Entity, EntityRef,
    cluster::Answer,
    short_form::unpack::{Unpack, unpack_answer},
    testing::World,
};
use futures::future::BoxFuture;
use std::marker::PhantomData;

/// A command on its way to an entity. Await it for its reply `T`, or for an error with its rejection `R`.
#[must_use = "a call does nothing until it is awaited"]
pub struct Call<'a, E: Entity, T, R> {
    entity: &'a EntityRef<E>,
    command: E::Command,
    key: Option<String>,
    unpack: Unpack<E, T, R>,
}

/// One entity of a [`World`]: see [`WorldCalls::at`].
#[must_use = "call a command on it"]
pub struct WorldRef<'a, E> {
    world: &'a mut World,
    id: &'a str,
    entity: PhantomData<fn() -> E>,
}

/// The receiver of a typed call: an [`EntityRef`], or a [`WorldRef`].
pub trait Recipient<E: Entity>: Sized {
    /// The result of a call with the reply `T` and the rejection `R`.
    type Output<T, R>;

    #[doc(hidden)]
    fn send<T, R>(self, command: E::Command, unpack: Unpack<E, T, R>) -> Self::Output<T, R>;
}

/// Adds typed calls to a [`World`]. The prelude imports it.
pub trait WorldCalls {
    /// The entity with this id. A call decides its command at once, like [`World::ask`].
    ///
    /// ```
    #[doc = include_str!("doc_counter.txt")]
    /// let mut world = World::new(1).entity::<Counter>();
    /// assert_eq!(world.at::<Counter>("visits").add(2), Ok(2));
    /// ```
    fn at<'a, E: Entity>(&'a mut self, id: &'a str) -> WorldRef<'a, E>;
}

impl<E: Entity, T, R> Call<'_, E, T, R> {
    /// Makes the command take effect once for `key`, like [`EntityRef::ask_once`].
    ///
    /// ```
    #[doc = include_str!("doc_counter.txt")]
    /// # #[tokio::main] async fn main() -> anyhow::Result<()> {
    /// # let cluster = Cluster::in_memory(1).entity::<Counter>().start().await?;
    /// let visits = cluster.entity::<Counter>("visits");
    /// assert_eq!(visits.add(1).once("request-17").await?, 1);
    /// assert_eq!(visits.add(1).once("request-17").await?, 1);
    /// # Ok(()) }
    /// ```
    pub fn once(self, key: impl Into<String>) -> Self {
        Self { key: Some(key.into()), ..self }
    }

    /// Sends the command with a condition or a timeout, and returns the whole answer.
    ///
    /// ```
    #[doc = include_str!("doc_counter.txt")]
    /// # #[tokio::main] async fn main() -> anyhow::Result<()> {
    /// # let cluster = Cluster::in_memory(1).entity::<Counter>().start().await?;
    /// let if_new = AskOptions { if_version: Some(0), ..AskOptions::default() };
    /// let answer = cluster.entity::<Counter>("visits").add(5).with(if_new).await?;
    /// assert_eq!((answer.reply, answer.version), (5, 1));
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// As [`EntityRef::ask_with`], or as [`EntityRef::ask_once_with`] after [`Call::once`].
    pub async fn with(self, options: AskOptions) -> Result<Answer<T>, AskError<R>> {
        let Self { entity, command, key, unpack } = self;
        let asked = match key {
            Some(key) => entity.ask_once_with(key, command, options).await,
            None => entity.ask_with(command, options).await,
        };
        Ok(unpack_answer(asked.map_err(|error| unpack.error(error))?, unpack.reply)?)
    }
}

impl<'a, E: Entity, T: 'a, R: 'a> IntoFuture for Call<'a, E, T, R> {
    type Output = Result<T, AskError<R>>;
    type IntoFuture = BoxFuture<'a, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move { Ok(self.with(AskOptions::default()).await?.reply) })
    }
}

impl<'a, E: Entity> Recipient<E> for &'a EntityRef<E> {
    type Output<T, R> = Call<'a, E, T, R>;

    fn send<T, R>(self, command: E::Command, unpack: Unpack<E, T, R>) -> Call<'a, E, T, R> {
        Call { entity: self, command, key: None, unpack }
    }
}

impl<E: Entity> Recipient<E> for WorldRef<'_, E> {
    type Output<T, R> = Result<T, AskError<R>>;

    fn send<T, R>(self, command: E::Command, unpack: Unpack<E, T, R>) -> Result<T, AskError<R>> {
        let reply = self.world.ask::<E>(self.id, command).map_err(|error| unpack.error(error))?;
        Ok((unpack.reply)(reply).expect("a world has one build, so a command gets its own reply"))
    }
}

impl WorldCalls for World {
    fn at<'a, E: Entity>(&'a mut self, id: &'a str) -> WorldRef<'a, E> {
        WorldRef { world: self, id, entity: PhantomData }
    }
}
