//! A request that changes something: its body, and the conditions in its head.

use super::{
    Api,
    conditions::Conditions,
    extract::{Json, LenientJson, OptionalJson, Params},
    problem::{FieldError, Problem},
};
use axum::{
    body::Bytes,
    extract::{FromRequest, FromRequestParts, Request},
    http::HeaderMap,
};
use quorate_runtime::cluster::AskOptions;
use serde::de::DeserializeOwned;

/// A change that a client requests. The request has a JSON body and no query parameters.
pub struct Change<T> {
    /// The state of the handlers, with the cluster.
    pub api: Api,
    /// The headers of the request.
    pub headers: HeaderMap,
    /// The idempotency key and the expected version.
    pub conditions: Conditions,
    /// The body, or what a handler has made of it.
    pub value: T,
    bytes: Bytes,
}

/// Like [`Change`], but an absent body means `T`'s default, as `{}` does.
pub struct OptionalChange<T>(pub Change<T>);

/// Like [`Change`], for a body that is checked after it was read: all wrong fields are reported together, also those that
/// are missing or of a wrong type.
pub struct Form<T> {
    change: Change<T>,
    errors: Vec<FieldError>,
}

impl<T> Form<T> {
    /// The idempotency key and the expected version, available before the body is checked.
    pub fn conditions(&self) -> &Conditions {
        &self.change.conditions
    }

    /// Checks the fields that could be read.
    ///
    /// # Errors
    /// A problem with all wrong fields.
    pub fn check<U, E: Into<FieldError>>(
        self,
        check: impl FnOnce(T) -> Result<U, Vec<E>>,
    ) -> Result<Change<U>, Problem> {
        let Self { change, mut errors } = self;
        let found = match change.try_map(check) {
            Ok(change) if errors.is_empty() => return Ok(change),
            Ok(_) => Vec::new(),
            Err(found) => found.into_iter().map(Into::into).collect::<Vec<FieldError>>(),
        };
        // A field that could not be read has a made-up value, which says nothing.
        let unread: Vec<String> = errors.iter().map(|error| error.field.clone()).collect();
        let is_made_up =
            |field: &str| unread.iter().any(|unread| field.starts_with(unread) || unread.starts_with(field));
        errors.extend(found.into_iter().filter(|error| !is_made_up(&error.field)));
        Err(Problem::validation(errors))
    }
}

impl<T: DeserializeOwned> FromRequest<Api> for Form<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, api: &Api) -> Result<Self, Problem> {
        let change = Change::read(request, api, |LenientJson(json): LenientJson<T>| json).await?;
        let mut errors = Vec::new();
        let change = change.map(|(value, found)| {
            errors = found;
            value
        });
        Ok(Self { change, errors })
    }
}

impl<T> Change<T> {
    /// Replaces the value, for example by a command.
    #[must_use]
    pub fn map<U>(self, map: impl FnOnce(T) -> U) -> Change<U> {
        let Self { api, headers, conditions, value, bytes } = self;
        Change { api, headers, conditions, value: map(value), bytes }
    }

    /// Like [`Change::map`], for a value that may be invalid.
    pub fn try_map<U, E>(self, map: impl FnOnce(T) -> Result<U, E>) -> Result<Change<U>, E> {
        let Self { api, headers, conditions, value, bytes } = self;
        Ok(Change { api, headers, conditions, value: map(value)?, bytes })
    }

    /// The options for the command to the entity.
    pub fn ask_options(&self) -> AskOptions {
        self.conditions.ask_options(&self.bytes, &self.api.options)
    }

    async fn read<B>(request: Request, api: &Api, json: fn(B) -> Json<T>) -> Result<Self, Problem>
    where
        B: FromRequest<Api, Rejection = Problem>,
    {
        let (mut parts, body) = request.into_parts();
        let conditions = Conditions::from_request_parts(&mut parts, api).await?;
        let (uri, headers) = (parts.uri.clone(), parts.headers.clone());
        let Json { value, bytes } = json(B::from_request(Request::from_parts(parts, body), api).await?);
        Params::none(&uri)?;
        Ok(Self { api: api.clone(), headers, conditions, value, bytes })
    }
}

impl<T: DeserializeOwned> FromRequest<Api> for Change<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, api: &Api) -> Result<Self, Problem> {
        Self::read(request, api, |json: Json<T>| json).await
    }
}

impl<T: DeserializeOwned + Default> FromRequest<Api> for OptionalChange<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, api: &Api) -> Result<Self, Problem> {
        Change::read(request, api, |OptionalJson(json): OptionalJson<T>| json).await.map(Self)
    }
}
