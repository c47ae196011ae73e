//! An agent behind a CONNECT proxy.

use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use zyflow_tests::team::Team;

/// Only this proxy can resolve `node.invalid`.
async fn tunnel(client: TcpStream) -> anyhow::Result<()> {
    let (mut client, mut head) = (BufReader::new(client), String::new());
    while client.read_line(&mut head).await? > 2 {}
    let port: u16 = head.trim_start_matches("CONNECT node.invalid:").split(' ').next().unwrap_or_default().parse()?;
    let mut node = TcpStream::connect(("127.0.0.1", port)).await?;
    client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
    copy_bidirectional(&mut client, &mut node).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_agent_syncs_through_the_proxy() -> anyhow::Result<()> {
    let (team, listener) = (Team::invited(1, super::ANN).await?, TcpListener::bind("127.0.0.1:0").await?);
    let proxy = listener.local_addr()?;
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(tunnel(client));
        }
    });
    team.play(&format!(
        "
        ann$ zyflow agent stop; sed -i s/127.0.0.1/node.invalid/ ../client.toml; : >../client.endpoints
        ann$ HTTPS_PROXY=http://{proxy} zyflow agent start; tick 1.1
        ann? export HTTPS_PROXY=http://{proxy}; is Dig done
        "
    ))
    .await
}
