use quorate::prelude::*;

async fn run() -> anyhow::Result<()> {
    let cluster = Cluster::builder(Config::from_file_and_env("node.toml")?)
        .entity::<booking::wallet::Wallet>()
        .app(Shop::new())
        .start()
        .await?;
    cluster.serve(booking::routes(cluster.clone())).await?;
    Ok(())
}
