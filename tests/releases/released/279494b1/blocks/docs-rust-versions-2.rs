use quorate::prelude::*;

async fn start(config: Config) -> anyhow::Result<()> {
    let cluster = Cluster::builder(config).app_version("1.4.0").start().await?;
    if !cluster.all_members_run("1.4.0") {
        println!("the rollout is not finished: {:?}", cluster.app_versions());
    }
    Ok(())
}
