//! Drives the crate etcd-client. side-by-side/driver.mjs describes the protocol.
use etcd_client::{Client, Error, LeaseKeepAliveStream, LeaseKeeper, WatchStream};
use std::{collections::HashMap, time::Duration};
use tokio::io::{stdin, AsyncBufReadExt, BufReader};

const TTL: Duration = Duration::from_secs(10);

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let mut clients = HashMap::new();
    let mut lines = BufReader::new(stdin()).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        let words: Vec<&str> = line.split(' ').collect();
        let [id, command, key] = [0, 1, 2].map(|at| words[at].to_owned());
        if command == "open" {
            let opened = open(&key, &words[3..]).await;
            reply(&id, opened.map(|client| clients.insert(key, client)));
            continue;
        }
        let mut client = clients[&key].kv_client();
        tokio::spawn(async move {
            match command.as_str() {
                "write" => reply(&id, client.put(key, "value", None).await),
                _ => reply(&id, client.get(key, None).await),
            }
        });
    }
}

fn reply<T>(id: &str, result: Result<T, Error>) {
    match result {
        Ok(_) => println!("{id} ok"),
        Err(error) => println!("{id} error {error}"),
    }
}

async fn open(key: &str, endpoints: &[&str]) -> Result<Client, Error> {
    let mut client = Client::connect(&endpoints[..1], None).await?;
    let lease = client.lease_grant(TTL.as_secs() as i64, None).await?.id();
    println!("{key} lease {lease}");
    let (keeper, renewals) = client.lease_keep_alive(lease).await?;
    let watch = client.watch(key, None).await?;
    let key = key.to_owned();
    tokio::spawn(async move {
        tokio::join!(
            async { println!("{key} lease-lost {:?}", renew(keeper, renewals).await) },
            async { println!("{key} watch-ended {:?}", report_events(&key, watch).await) },
        )
    });
    for endpoint in &endpoints[1..] {
        client.add_endpoint(endpoint).await?;
    }
    Ok(client)
}

async fn renew(mut keeper: LeaseKeeper, mut renewals: LeaseKeepAliveStream) -> Result<(), Error> {
    loop {
        tokio::time::sleep(TTL / 3).await;
        keeper.keep_alive().await?;
        if !renewals.message().await?.is_some_and(|it| it.ttl() > 0) {
            return Ok(());
        }
    }
}

async fn report_events(key: &str, mut watch: WatchStream) -> Result<(), Error> {
    while let Some(response) = watch.message().await?.filter(|it| !it.canceled()) {
        for _ in response.events() {
            println!("{key} event");
        }
    }
    Ok(())
}
