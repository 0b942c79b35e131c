use etcd_client::{Certificate, Client, ConnectOptions, TlsOptions};
use std::{env::var, error::Error, fs, time::Duration};

pub async fn connect() -> Result<Client, Box<dyn Error>> {
    let ca = Certificate::from_pem(fs::read(var("ETCDCTL_CACERT")?)?);
    let options = ConnectOptions::new()
        .with_tls(TlsOptions::new().ca_certificate(ca))
        .with_user(var("ETCDCTL_USER")?, var("ETCDCTL_PASSWORD")?)
        .with_auto_token_refresh(true)
        .with_connect_timeout(Duration::from_secs(2))
        .with_keep_alive(Duration::from_secs(10), Duration::from_secs(5));
    // Given all members, this client would also send calls to one that is down.
    let mut failure = "no endpoint".into();
    for endpoint in var("ETCDCTL_ENDPOINTS")?.split(',') {
        match Client::connect([endpoint], Some(options.clone())).await {
            Ok(client) => return Ok(client),
            Err(error) => failure = error.into(),
        }
    }
    Err(failure)
}
