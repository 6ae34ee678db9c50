//! [`OrderService`]: `/v1/orders`.

use crate::{
    gateway::{Gateway, prefer_wait, segment},
    proto::{
        CancelOrderRequest, CreditOrderRequest, FulfillOrderRequest, GetOrderRequest, ListOrdersRequest,
        ListOrdersResponse, Order, PlaceOrderRequest, RecordOrderPaymentRequest, ResolveOrderRequest,
        ReturnOrderRequest, UndoOrderPaymentRequest, order_service_server::OrderService,
    },
};
use axum::http::Method;
use std::mem::take;
use tonic::{Request, Response, Status};

#[tonic::async_trait]
impl OrderService for Gateway {
    async fn place_order(&self, mut request: Request<PlaceOrderRequest>) -> Result<Response<Order>, Status> {
        let wait = request.get_mut().wait.take();
        prefer_wait(&mut request, wait);
        self.post("/v1/orders", request).await
    }

    async fn get_order(&self, mut request: Request<GetOrderRequest>) -> Result<Response<Order>, Status> {
        let id = segment("id", &mut request.get_mut().id)?;
        self.get(&format!("/v1/orders/{id}"), request).await
    }

    async fn list_orders(&self, request: Request<ListOrdersRequest>) -> Result<Response<ListOrdersResponse>, Status> {
        self.get("/v1/orders", request).await
    }

    async fn cancel_order(&self, mut request: Request<CancelOrderRequest>) -> Result<Response<Order>, Status> {
        let id = segment("id", &mut request.get_mut().id)?;
        let query = dry_run_query(&mut request.get_mut().dry_run);
        let wait = request.get_mut().wait.take();
        prefer_wait(&mut request, wait);
        self.post(&format!("/v1/orders/{id}/cancel{query}"), request).await
    }

    async fn fulfill_order(&self, mut request: Request<FulfillOrderRequest>) -> Result<Response<Order>, Status> {
        let id = segment("id", &mut request.get_mut().id)?;
        let wait = request.get_mut().wait.take();
        prefer_wait(&mut request, wait);
        self.post(&format!("/v1/orders/{id}/fulfillments"), request).await
    }

    async fn return_order(&self, mut request: Request<ReturnOrderRequest>) -> Result<Response<Order>, Status> {
        let id = segment("id", &mut request.get_mut().id)?;
        let query = dry_run_query(&mut request.get_mut().dry_run);
        let wait = request.get_mut().wait.take();
        prefer_wait(&mut request, wait);
        self.post(&format!("/v1/orders/{id}/returns{query}"), request).await
    }

    async fn resolve_order(&self, mut request: Request<ResolveOrderRequest>) -> Result<Response<Order>, Status> {
        let id = segment("id", &mut request.get_mut().id)?;
        let query = dry_run_query(&mut request.get_mut().dry_run);
        let wait = request.get_mut().wait.take();
        prefer_wait(&mut request, wait);
        self.post(&format!("/v1/orders/{id}/resolve{query}"), request).await
    }

    async fn record_order_payment(
        &self,
        mut request: Request<RecordOrderPaymentRequest>,
    ) -> Result<Response<Order>, Status> {
        let id = segment("id", &mut request.get_mut().id)?;
        let wait = request.get_mut().wait.take();
        prefer_wait(&mut request, wait);
        self.post(&format!("/v1/orders/{id}/payments"), request).await
    }

    async fn undo_order_payment(
        &self,
        mut request: Request<UndoOrderPaymentRequest>,
    ) -> Result<Response<Order>, Status> {
        let id = segment("id", &mut request.get_mut().id)?;
        let payment = segment("payment_id", &mut request.get_mut().payment_id)?;
        let wait = request.get_mut().wait.take();
        prefer_wait(&mut request, wait);
        self.write(Method::DELETE, &format!("/v1/orders/{id}/payments/{payment}"), request).await
    }

    async fn credit_order(&self, mut request: Request<CreditOrderRequest>) -> Result<Response<Order>, Status> {
        let id = segment("id", &mut request.get_mut().id)?;
        let wait = request.get_mut().wait.take();
        prefer_wait(&mut request, wait);
        self.post(&format!("/v1/orders/{id}/credits"), request).await
    }
}

/// Takes the field `dry_run` out of a message, for the query of the request.
fn dry_run_query(dry_run: &mut bool) -> &'static str {
    if take(dry_run) { "?dry_run=true" } else { "" }
}
