use quorate_shop::gateway::{
    Error, PaymentGateway,
    messages::{GatewayRequest, GatewayResponse},
};

/// Approves every request and stores nothing.
struct ApproveAll;

impl PaymentGateway for ApproveAll {
    async fn attempt(&self, request: &GatewayRequest, _: u32) -> Result<GatewayResponse, Error> {
        Ok(GatewayResponse::Approved { reference: format!("ref_{}", request.key) })
    }
}

let builder = quorate_shop::register_with(quorate_runtime::Cluster::in_memory(1), ApproveAll);
