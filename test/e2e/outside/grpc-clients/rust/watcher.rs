//! Opens 20 watches on one stream, and reads none of their events until 1,000 puts are done.
use etcd_client::{Client, WatchOptions};

const WATCHES: usize = 20;
const PUTS: usize = 1000;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let address = std::env::args().nth(1).ok_or("give the server's address")?;
    let prefix = || Some(WatchOptions::new().with_prefix());
    let mut watcher = Client::connect([&address], None).await?;
    let mut stream = watcher.watch("k/", prefix()).await?;
    for _ in 1..WATCHES {
        stream.watch("k/", prefix()).await?;
    }
    for _ in 0..WATCHES {
        stream.message().await?;
    }

    let writer = Client::connect([&address], None).await?;
    let mut puts = tokio::task::JoinSet::new();
    for first in 0..25 {
        let mut writer = writer.clone();
        puts.spawn(async move {
            for number in (first..PUTS).step_by(25) {
                writer.put(format!("k/{number}"), "1", None).await.unwrap();
            }
        });
    }
    puts.join_all().await;
    // This answer follows the events that the server has sent on the same connection.
    watcher.get("k/0", None).await?;

    let mut events = 0;
    while events < WATCHES * PUTS {
        events += stream.message().await?.ok_or("the stream has ended")?.events().len();
    }
    println!("{events}");
    Ok(())
}
