//! A server of wallets: run `cargo run --example wallet -- dev`, and open <http://127.0.0.1:8080/docs>.

use quorate::{http::utoipa, prelude::*};

#[derive(Clone, Default, serde::Serialize, serde::Deserialize, utoipa::ToSchema)]
struct Wallet {
    balance: i64,
}

#[quorate::entity(name = "wallet", http = "/v1/wallets", get(state), post(deposit, withdraw, close))]
impl Wallet {
    fn deposit(wallet: &mut Draft<Self>, amount: u32) -> i64 {
        wallet.emit(amount.into());
        wallet.state.balance
    }

    fn withdraw(wallet: &mut Draft<Self>, amount: u32) -> Result<i64, String> {
        if wallet.state.balance < amount.into() {
            return Err(format!("the wallet has only {}", wallet.state.balance));
        }
        wallet.emit(-i64::from(amount));
        Ok(wallet.state.balance)
    }

    fn close(wallet: &mut Draft<Self>) -> i64 {
        wallet.effect(Effect::erase());
        wallet.state.balance
    }

    fn evolve(&mut self, change: &i64) {
        self.balance += change;
    }
}

fn main() -> std::process::ExitCode {
    Program::new("wallet", "1").node(|builder| builder.app(Wallet::with_routes())).run()
}
