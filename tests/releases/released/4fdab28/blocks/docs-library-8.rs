for letter in cluster.dead_letters(None, 100).await?.data {
    println!("{} of {}: {}", letter.id, letter.entity, letter.error);
    cluster.retry_dead_letter(letter.id, None).await?;      // or discard_dead_letter
}
let waiting = cluster.tasks(None, 100).await?;              // scheduled, queued, running, retrying
