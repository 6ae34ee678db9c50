//! Generates the messages and services of `proto/`, with the attributes that make serde read and write the messages as
//! the HTTP interface does. Also generates the health service, and the descriptors that reflection serves.

use std::{env, error::Error, path::Path};
use tonic_prost_build::Config;

const FOLDER: &str = "proto";
const HEALTH: &str = "src/grpc/health/v1/health.proto";
const PACKAGE: &str = "quorate.v1";
/// Texts that hold JSON.
const JSON_FIELDS: [&str; 4] = ["payload", "result", "document", "patch"];
/// Fields that the routes require, and in which 0 or an empty text is a value.
const REQUIRED_FIELDS: [(&str, &str); 6] = [
    ("OrderItem", "unit_price"),
    ("Adjustment", "amount"),
    ("Money", "amount"),
    ("Address", "line1"),
    ("Address", "city"),
    ("Address", "country"),
];

fn main() -> Result<(), Box<dyn Error>> {
    let out = env::var("OUT_DIR")?;
    generate_services(&Path::new(&out).join("quorate.bin"))?;
    generate_health(&Path::new(&out).join("health.bin"))
}

fn generate_health(descriptors: &Path) -> Result<(), Box<dyn Error>> {
    println!("cargo:rerun-if-changed={HEALTH}");
    let mut config = Config::new();
    config.protoc_executable(protoc_bin_vendored::protoc_bin_path()?).file_descriptor_set_path(descriptors);
    let files = config.load_fds(&[HEALTH], &["src"])?;
    tonic_prost_build::configure().build_client(false).compile_fds_with_config(files, config)?;
    Ok(())
}

fn generate_services(descriptors: &Path) -> Result<(), Box<dyn Error>> {
    let mut config = Config::new();
    config.protoc_executable(protoc_bin_vendored::protoc_bin_path()?).file_descriptor_set_path(descriptors);
    let protos = ["tasks", "documents", "orders"].map(|name| format!("{FOLDER}/quorate/v1/{name}.proto"));
    let includes = [FOLDER.into(), protoc_bin_vendored::include_path()?];
    let files = config.load_fds(&protos, &includes)?;

    let ours = files.file.iter().filter(|file| file.package() == PACKAGE);
    ours.clone().for_each(|file| println!("cargo:rerun-if-changed={FOLDER}/{}", file.name()));
    for message in ours.flat_map(|file| &file.message_type) {
        for field in &message.field {
            let path = format!(".{PACKAGE}.{}.{}", message.name(), field.name());
            let with = match (field.type_name(), field.r#type().as_str_name()) {
                (".google.protobuf.Duration", _) => "duration".to_owned(),
                (".google.protobuf.Timestamp", _) => "time".to_owned(),
                (name, "TYPE_ENUM") => {
                    let is_repeated = field.label().as_str_name() == "LABEL_REPEATED";
                    let codec = if is_repeated { "Names" } else { "Name" };
                    format!("{codec}::<{}>", name.trim_start_matches(".quorate.v1."))
                }
                _ if JSON_FIELDS.contains(&field.name()) => "text".to_owned(),
                _ => String::new(),
            };
            if !with.is_empty() {
                config.field_attribute(&path, format!("#[serde(with = \"crate::json::{with}\")]"));
            }
            if matches!(field.r#type().as_str_name(), "TYPE_DOUBLE" | "TYPE_FLOAT") {
                config.field_attribute(&path, "#[serde(serialize_with = \"crate::json::finite\")]");
            }
            if !REQUIRED_FIELDS.contains(&(message.name(), field.name())) {
                config.field_attribute(&path, "#[serde(skip_serializing_if = \"crate::json::is_default\")]");
            }
        }
    }
    config.message_attribute(".", "#[derive(serde::Serialize, serde::Deserialize)] #[serde(default)]");
    config.enum_attribute(".", "#[derive(serde::Serialize, serde::Deserialize)] #[serde(rename_all = \"snake_case\")]");
    tonic_prost_build::configure().build_client(false).compile_fds_with_config(files, config)?;
    Ok(())
}
