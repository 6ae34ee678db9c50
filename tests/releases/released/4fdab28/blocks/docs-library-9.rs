use quorate::{commerce::gateway::{GatewayRequest, GatewayResponse}, gateway::{Error, PaymentGateway}};

struct Acquirer { client: MyClient }

impl PaymentGateway for Acquirer {
    async fn attempt(&self, request: &GatewayRequest, attempt: u32) -> Result<GatewayResponse, Error> {
        // request.operation says what, request.key is the acquirer's idempotency key
        match self.client.send(request).await {
            Ok(done) => Ok(GatewayResponse::Approved { reference: done.id }),
            Err(e) if e.is_decline() => Ok(GatewayResponse::Declined { reason: e.code() }),
            Err(e) => Err(Error::Unanswered(e.to_string())),   // lost, late, overloaded: not known
        }
    }
}

let builder = ingress::shop::register_with(Cluster::builder(config), Acquirer { client });
