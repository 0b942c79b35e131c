//! For each line of stdin, it takes a lock, puts the line, and prints what it reads back.
mod connect;

use etcd_client::LockOptions;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut client = connect::connect().await?;
    for line in std::io::stdin().lines() {
        let lease = client.lease_grant(60, None).await?.id();
        client.lock("shop/lock", Some(LockOptions::new().with_lease(lease))).await?;
        client.put("shop/rust", line?, None).await?;
        let found = client.get("shop/rust", None).await?;
        client.lease_revoke(lease).await?;
        println!("{}", found.kvs()[0].value_str()?);
    }
    Ok(())
}
