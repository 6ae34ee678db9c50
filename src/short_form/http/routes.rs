//! [`Routes`]: the handlers of one entity type.
//!
//! axum's handlers here are not generic, so an app does not compile them again. They call a boxed function of the type.

use super::description::{Description, Operation, Parameter, Schema};
use crate::{
    App, AskOptions, Builder, Entity, EntityRef, cluster::Answer, entity::Condition, short_form::unpack::unpack_answer,
};
use axum::{
    Router,
    body::Bytes,
    extract::{Path, State},
    http::{StatusCode, Uri},
    response::Response,
    routing::{get, post},
};
use futures::future::BoxFuture;
use quorate_http::{
    Api,
    conditions::Conditions,
    extract::{OptionalJson, Params, entity_id},
    problem::{Code, Problem},
    reply,
    resource::Get,
};
use serde::{Serialize, de::IgnoredAny};
use serde_json::Value;
use std::{marker::PhantomData, sync::Arc};

/// An entity type with its routes.
pub struct Routes<E> {
    table: Table,
    entity: PhantomData<fn() -> E>,
}

/// The request for an entity that exists.
pub struct Found {
    request: Get,
    version: u64,
    applied_index: u64,
}

/// The part of [`Routes`] that is not generic.
struct Table {
    entity_type: &'static str,
    /// The path of one entity.
    path: String,
    router: Router<Api>,
    description: Description,
}

/// A `POST` whose head is valid.
struct Post {
    api: Api,
    id: String,
    body: Bytes,
    options: AskOptions,
    condition: Condition,
}

type Responding = BoxFuture<'static, Result<Response, Problem>>;
type Reader = Arc<dyn Fn(Get, String) -> Responding + Send + Sync>;
type Writer = Arc<dyn Fn(Post) -> Responding + Send + Sync>;

impl<E: Entity> Routes<E> {
    /// No routes yet. They will be below `path`.
    pub fn new(path: &str) -> Self {
        Self { table: Table::new(E::TYPE, path), entity: PhantomData }
    }

    /// Adds the route of the whole state.
    pub fn get_state(mut self, output: Schema) -> Self {
        let operation = Operation { name: "state", doc: "Read the state.", output };
        self.table.add_get(self.table.path.clone(), operation, reader::<E>(|state, found| found.respond(state)));
        self
    }

    /// Adds the route of a read.
    pub fn get(mut self, operation: Operation, respond: fn(&E::State, Found) -> Response) -> Self {
        self.table.add_get(self.table.path_of(&operation), operation, reader::<E>(respond));
        self
    }

    /// Adds the route of a command. `parse` makes the command of a request's body.
    pub fn post<T: Serialize + 'static>(
        mut self,
        operation: Operation,
        parameters: Vec<Parameter>,
        parse: fn(&[u8]) -> Result<E::Command, Problem>,
        unpack: fn(E::Reply) -> Option<T>,
    ) -> Self {
        let write = move |request: Post| -> Responding {
            Box::pin(async move {
                let command = parse(&request.body)?;
                let answer = unpack_answer(ask::<E>(request, command).await?, unpack)?;
                let response = reply::written(StatusCode::OK, &answer.reply, answer.version, answer.replayed);
                Ok(reply::with_receipt(response, answer.receipt))
            })
        };
        self.table.add_post(operation, parameters, Arc::new(write));
        self
    }
}

impl<E: Entity> App for Routes<E> {
    fn register(self, builder: Builder) -> Builder {
        self.table.register(builder.entity::<E>())
    }
}

impl Found {
    /// Responds with `view`, and with the entity's version as its `ETag`.
    pub fn respond<T: Serialize>(self, view: &T) -> Response {
        self.request.respond(view, self.version, self.applied_index)
    }
}

impl Table {
    fn new(entity_type: &'static str, path: &str) -> Self {
        let description = Description::new(entity_type);
        Self { entity_type, path: format!("{path}/{{id}}"), router: Router::new(), description }
    }

    fn path_of(&self, operation: &Operation) -> String {
        format!("{}/{}", self.path, operation.name)
    }

    fn add_get(&mut self, path: String, operation: Operation, read: Reader) {
        let entity_type = self.entity_type;
        let handler =
            move |Path(id): Path<String>, request: Get| async move { read(request, entity_id(entity_type, id)?).await };
        self.router = std::mem::take(&mut self.router).route(&path, get(handler));
        self.description.add_get(&path, operation);
    }

    fn add_post(&mut self, operation: Operation, parameters: Vec<Parameter>, write: Writer) {
        let entity_type = self.entity_type;
        let path = self.path_of(&operation);
        let handler = move |State(api): State<Api>,
                            Path(id): Path<String>,
                            uri: Uri,
                            conditions: Conditions,
                            OptionalJson(body): OptionalJson<IgnoredAny>| async move {
            Params::none(&uri)?;
            conditions.required_key()?;
            let id = entity_id(entity_type, id)?;
            let options = conditions.ask_options(&body.bytes, &api.options);
            write(Post { api, id, body: body.bytes, options, condition: conditions.condition() }).await
        };
        self.router = std::mem::take(&mut self.router).route(&path, post(handler));
        self.description.add_post(&path, operation, parameters);
    }

    fn register(self, builder: Builder) -> Builder {
        let description = Some(self.description.finish());
        builder.scoped_routes(
            self.entity_type,
            quorate_http::App { routes: self.router, description, ..Default::default() },
        )
    }
}

fn reader<E: Entity>(respond: fn(&E::State, Found) -> Response) -> Reader {
    Arc::new(move |request: Get, id: String| -> Responding {
        Box::pin(async move {
            let cluster = &request.api.cluster;
            let found = cluster.entity::<E>(id.as_str()).state(request.consistency).await?;
            if found.version == 0 || !E::exists(&found.state, cluster.now_ms()) {
                return Err(Problem::not_found(E::TYPE, &id));
            }
            Ok(respond(&found.state, Found { request, version: found.version, applied_index: found.applied_index }))
        })
    })
}

async fn ask<E: Entity>(request: Post, command: E::Command) -> Result<Answer<E::Reply>, Problem> {
    let entity: EntityRef<E> = request.api.cluster.entity(request.id);
    let asked = entity.ask_if(command, request.options, &request.condition).await;
    let rejected = |reason: E::Rejection| rejection(reason.to_string(), serde_json::to_value(reason).ok());
    asked.map_err(|error| Problem::of_ask(error, rejected))
}

/// `variant` is an object whose only member has the name of the command. It is `None` if it has no form in JSON.
fn rejection(text: String, variant: Option<Value>) -> Problem {
    let value = variant.and_then(|variant| variant.as_object()?.values().next().cloned());
    Problem::new(Code::Conflict, text).with("rejection", value.unwrap_or_default())
}
