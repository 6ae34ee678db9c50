//! A request that changes something: its body, and the conditions in its head.

use super::{
    Api,
    body::Limits,
    conditions::Conditions,
    extract::{Json, Params, parse_leniently, parse_object},
    problem::{FieldError, Problem},
};
use axum::{
    body::{Body, Bytes},
    extract::{FromRef, FromRequest, Request},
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
        let (head, body) = Change::without_body(request, api)?;
        let Json { value: (value, errors), bytes } =
            Json::read(&head.headers, body, &Limits::from_ref(api), parse_leniently).await?;
        Ok(Self { change: head.with_body(Json { value, bytes })?, errors })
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
}

impl Change<()> {
    /// Checks the head of a request, and returns its body unread.
    fn without_body(request: Request, api: &Api) -> Result<(Self, Body), Problem> {
        let (parts, body) = request.into_parts();
        let conditions = Conditions::of(&parts)?;
        Ok((Self { api: api.clone(), headers: parts.headers, conditions, value: (), bytes: Bytes::new() }, body))
    }

    /// Adds the parsed body, and refuses any query parameter.
    fn with_body<T>(self, Json { value, bytes }: Json<T>) -> Result<Change<T>, Problem> {
        Params::none(&self.conditions.uri)?;
        Ok(Change { bytes, ..self.map(|()| value) })
    }
}

impl<T: DeserializeOwned> FromRequest<Api> for Change<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, api: &Api) -> Result<Self, Problem> {
        let (head, body) = Change::without_body(request, api)?;
        let json = Json::read(&head.headers, body, &Limits::from_ref(api), parse_object).await?;
        head.with_body(json)
    }
}

impl<T: DeserializeOwned + Default> FromRequest<Api> for OptionalChange<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, api: &Api) -> Result<Self, Problem> {
        let (head, body) = Change::without_body(request, api)?;
        let json = Json::read_optional(&head.headers, body, &Limits::from_ref(api)).await?;
        head.with_body(json).map(Self)
    }
}
