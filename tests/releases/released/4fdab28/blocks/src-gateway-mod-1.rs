use quorate::{
    commerce::gateway::{GatewayRequest, GatewayResponse},
    gateway::{Error, PaymentGateway},
};

/// Approves everything and remembers nothing.
struct Generous;

impl PaymentGateway for Generous {
    async fn attempt(&self, request: &GatewayRequest, _: u32) -> Result<GatewayResponse, Error> {
        Ok(GatewayResponse::Approved { reference: format!("gift_{}", request.key) })
    }
}

let builder = quorate::ingress::shop::register_with(quorate::Cluster::in_memory(1), Generous);
