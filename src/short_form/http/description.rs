//! [`Description`]: the OpenAPI operations of one entity type. The node adds the problems and headers that all routes have.

use crate::short_form::probe::Probe;
use quorate_http::{
    openapi::{ConsistencyParam, WriteHeaders},
    utoipa::{
        IntoParams, ToSchema,
        openapi::{
            ComponentsBuilder, Content, HttpMethod, ObjectBuilder, OpenApi, RefOr, Required, Response, ResponseBuilder,
            path::{OperationBuilder, ParameterBuilder, ParameterIn},
            request_body::RequestBodyBuilder,
            schema::{self, AdditionalProperties, SchemaType},
        },
    },
};

const JSON: &str = "application/json";

/// A command or a read.
pub struct Operation {
    /// The name of the function.
    pub name: &'static str,
    /// The function's doc comment.
    pub doc: &'static str,
    /// The body of a successful response.
    pub output: Schema,
}

/// A member of a request's body.
pub struct Parameter {
    /// The name in JSON.
    pub name: &'static str,
    /// False if it has a default.
    pub is_required: bool,
    /// Its type.
    pub schema: Schema,
}

/// The schema of a type.
pub struct Schema {
    own: RefOr<schema::Schema>,
    /// The named schemas that `own` refers to.
    referenced: Vec<(String, RefOr<schema::Schema>)>,
}

/// The answer of a [`Probe`] for a type without `ToSchema`.
pub trait NoSchema {
    /// Allows any JSON value.
    fn schema() -> Schema {
        Schema { own: ObjectBuilder::new().schema_type(SchemaType::AnyValue).into(), referenced: Vec::new() }
    }
}

pub(super) struct Description {
    entity_type: &'static str,
    /// It has no title, so the node's stays.
    document: OpenApi,
    schemas: Vec<(String, RefOr<schema::Schema>)>,
}

impl<T: ToSchema + ?Sized> Probe<T> {
    /// The schema of the type.
    pub fn schema() -> Schema {
        let mut referenced = Vec::new();
        T::schemas(&mut referenced);
        Schema { own: T::schema(), referenced }
    }
}

impl<T: ?Sized> NoSchema for Probe<T> {}

impl Description {
    pub fn new(entity_type: &'static str) -> Self {
        Self { entity_type, document: OpenApi::default(), schemas: Vec::new() }
    }

    pub fn add_get(&mut self, path: &str, operation: Operation) {
        let mut described = self.begin(operation).response("304", Response::new("The client has this version"));
        for parameter in ConsistencyParam::into_params(|| None) {
            described = described.parameter(parameter);
        }
        self.document.paths.add_path_operation(path, vec![HttpMethod::Get], described);
    }

    pub fn add_post(&mut self, path: &str, operation: Operation, parameters: Vec<Parameter>) {
        let mut described = self.begin(operation).response("409", Response::new("The command is rejected"));
        for mut header in WriteHeaders::into_params(|| None) {
            if header.name == "Idempotency-Key" {
                header.required = Required::True;
            }
            described = described.parameter(header);
        }
        let is_required = parameters.iter().any(|parameter| parameter.is_required);
        let mut object = ObjectBuilder::new().additional_properties(Some(AdditionalProperties::FreeForm(false)));
        for Parameter { name, is_required, schema } in parameters {
            object = object.property(name, self.add_schema(schema));
            if is_required {
                object = object.required(name);
            }
        }
        let body = RequestBodyBuilder::new().content(JSON, Content::new(Some(object)));
        let body = body.required(is_required.then_some(Required::True)).build();
        self.document.paths.add_path_operation(path, vec![HttpMethod::Post], described.request_body(Some(body)));
    }

    pub fn finish(mut self) -> OpenApi {
        self.document.components = Some(ComponentsBuilder::new().schemas_from_iter(self.schemas).build());
        self.document
    }

    /// The parts that reads and commands share.
    fn begin(&mut self, Operation { name, doc, output }: Operation) -> OperationBuilder {
        let (summary, details) = doc.split_once("\n\n").unwrap_or((doc, ""));
        let id = ParameterBuilder::new().name("id").parameter_in(ParameterIn::Path).required(Required::True);
        let content = Content::new(Some(self.add_schema(output)));
        OperationBuilder::new()
            .tag(self.entity_type)
            .operation_id(Some(format!("{}_{name}", self.entity_type)))
            .summary(Some(if summary.is_empty() { name } else { summary }))
            .description((!details.is_empty()).then_some(details))
            .parameter(id)
            .response("200", ResponseBuilder::new().description("The result").content(JSON, content))
    }

    fn add_schema(&mut self, schema: Schema) -> RefOr<schema::Schema> {
        self.schemas.extend(schema.referenced);
        schema.own
    }
}
