//! Connections of the API port: who gets in, and until when.
//!
//! Any certificate of this cluster is let in; what its holder may do is decided for each call. So is whoever shows none: they need a token for
//! each call, and there is room for some of them only, since anybody can come so far.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};
use tokio::time::sleep;
use tracing::{debug, warn};
use zyflow_crypto::{Acceptor, Called, Holder, Unfinished};
use zyflow_stdx::error_chain;

use super::Rights;
use crate::transport::stream::{ApiStream, Caller, Over, next_connection};

/// Connections without a certificate at once: of programs that have tokens.
const UNNAMED_MAX: usize = 1_024;

/// How long the connection of somebody who was removed stays: each call on it is refused, and says why. A few round trips.
const LAST_WORD_WITHIN: Duration = Duration::from_secs(3);

/// Accepts connections as long as somebody takes them.
pub(crate) async fn accept(
    listener: TcpListener,
    acceptor: Acceptor,
    rights: Rights,
    tx: mpsc::Sender<io::Result<ApiStream>>,
) {
    let (unnamed, unfinished) = (Arc::new(Semaphore::new(UNNAMED_MAX)), Unfinished::default());
    while let Some((connection, address)) = next_connection(&listener, &tx).await {
        let (acceptor, rights, unnamed, tx) = (acceptor.clone(), rights.clone(), Arc::clone(&unnamed), tx.clone());
        let unfinished = unfinished.clone();
        tokio::spawn(async move {
            let Called { stream, holder } = match unfinished.finish(acceptor.accept_anybody(connection)).await {
                None => return debug!(%address, "an idle connection was closed to make room for others"),
                Some(Ok(called)) => called,
                Some(Err(error)) => return warn!(%address, error = %error_chain(&error), "a client was refused"),
            };
            let over = match &holder {
                Some(holder) => until_removed(&rights, holder),
                None => match unnamed.try_acquire_owned() {
                    Ok(place) => for_ever(place),
                    Err(_full) => {
                        return warn!(%address, "a client without a certificate was refused: {UNNAMED_MAX} are connected");
                    }
                },
            };
            let caller = Caller { holder, token: None, is_near: address.ip().is_loopback() };
            // A closed channel means that the server is stopping.
            drop(tx.send(Ok(ApiStream::new(stream, caller).until(over))).await);
        });
    }
}

fn for_ever(place: OwnedSemaphorePermit) -> Over {
    Box::pin(async move {
        let _place = place;
        std::future::pending().await
    })
}

fn until_removed(rights: &Rights, holder: &Holder) -> Over {
    let (name, is_node, node) = (holder.name.clone(), holder.identity.role.is_node(), holder.identity.node_id);
    let (mut removed, rights): (watch::Receiver<BTreeSet<u64>>, _) = (rights.consensus().removed(), rights.clone());
    Box::pin(async move {
        let member_removed = async {
            // An error means that the node stops.
            if !is_node || removed.wait_for(|removed| removed.contains(&node)).await.is_err() {
                std::future::pending::<()>().await;
            }
        };
        let told = async {
            rights.until_removed(name.clone()).await;
            sleep(LAST_WORD_WITHIN).await;
        };
        // Of a member that was removed the calls don't know, so nothing of it is answered any more.
        tokio::select! {
            () = member_removed => {}
            () = told => {}
        }
        format!("{name} was removed from the cluster")
    })
}
