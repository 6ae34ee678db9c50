//! [`DocumentService`]: `/v1/documents`. There the body is the document itself, and its version is the `ETag`.

use crate::{
    gateway::{Gateway, query, segment, set_condition},
    proto::{
        DeleteDocumentRequest, DeleteDocumentResponse, Document, GetDocumentRequest, ListDocumentsRequest,
        ListDocumentsResponse, PatchDocumentRequest, PutDocumentRequest, document_service_server::DocumentService,
    },
};
use axum::{
    body::Bytes,
    http::{Method, header},
};
use quorate_http::__private::peer_of;
use std::mem::take;
use tonic::{Request, Response, Status};

#[tonic::async_trait]
impl DocumentService for Gateway {
    async fn put_document(&self, request: Request<PutDocumentRequest>) -> Result<Response<Document>, Status> {
        let (mut metadata, extensions, mut message) = request.into_parts();
        let (id, path) = place(&mut message.collection, &mut message.id)?;
        set_condition(&mut metadata, message.if_version.take());
        let document = take(&mut message.document).into_bytes();
        // The remainder is the time to live.
        let uri = format!("{path}?{}", query(&message)?);
        Ok(shown(id, self.send(peer_of(&extensions), Method::PUT, &uri, metadata, document).await?))
    }

    async fn get_document(&self, request: Request<GetDocumentRequest>) -> Result<Response<Document>, Status> {
        let (metadata, extensions, mut message) = request.into_parts();
        let (id, path) = place(&mut message.collection, &mut message.id)?;
        let uri = format!("{path}?{}", query(&message)?);
        Ok(shown(id, self.send(peer_of(&extensions), Method::GET, &uri, metadata, Vec::new()).await?))
    }

    async fn patch_document(&self, request: Request<PatchDocumentRequest>) -> Result<Response<Document>, Status> {
        let (mut metadata, extensions, mut message) = request.into_parts();
        let (id, path) = place(&mut message.collection, &mut message.id)?;
        set_condition(&mut metadata, message.if_version);
        Ok(shown(
            id,
            self.send(peer_of(&extensions), Method::PATCH, &path, metadata, message.patch.into_bytes()).await?,
        ))
    }

    async fn delete_document(
        &self,
        request: Request<DeleteDocumentRequest>,
    ) -> Result<Response<DeleteDocumentResponse>, Status> {
        let (mut metadata, extensions, mut message) = request.into_parts();
        let (_, path) = place(&mut message.collection, &mut message.id)?;
        set_condition(&mut metadata, message.if_version);
        let deleted = self.send(peer_of(&extensions), Method::DELETE, &path, metadata, Vec::new()).await?;
        Ok(deleted.map(|_| DeleteDocumentResponse {}))
    }

    async fn list_documents(
        &self,
        mut request: Request<ListDocumentsRequest>,
    ) -> Result<Response<ListDocumentsResponse>, Status> {
        let collection = segment("collection", &mut request.get_mut().collection)?;
        self.get(&format!("/v1/documents/{collection}"), request).await
    }
}

/// Takes the id of a document and its path out of a message.
fn place(collection: &mut String, id: &mut String) -> Result<(String, String), Status> {
    let name = id.clone();
    Ok((name, format!("/v1/documents/{}/{}", segment("collection", collection)?, segment("id", id)?)))
}

fn shown(id: String, response: Response<Bytes>) -> Response<Document> {
    let etag = response.metadata().get(header::ETAG.as_str()).and_then(|etag| etag.to_str().ok());
    let version = etag.and_then(|etag| etag.trim_matches('"').parse().ok()).unwrap_or_default();
    response.map(|body| Document { id, document: String::from_utf8_lossy(&body).into_owned(), version })
}
