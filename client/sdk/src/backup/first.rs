//! Who is the first to give an object its name in a store.
//!
//! ```text
//!   the store decides       one PUT with If-None-Match: *
//!   it lacks conditions     claim ─> is another's claim there, or the object? ─no─> PUT ─> remove the claim
//! ```
//!
//! Some stores answer a PUT with a condition as one without. Two runs would then overwrite each other's object, and both would report that it is
//! kept. So each object begins with a PUT of a small one that is there already: a store that takes it again decides nothing. There each writer
//! claims the name before it looks. Of two that write at once, one at least sees the other's claim and gives up, as stores show what they have
//! acknowledged. Both may give up, and nothing is lost.

use futures::TryStreamExt;
use object_store::path::Path as Key;
use object_store::{Error, ObjectMeta, ObjectStore, ObjectStoreExt, PutMode, PutPayload};
use uuid::Uuid;

/// The small object, beneath the prefix of a backup. It is empty.
const PROBE: &str = "first-wins";

/// Seconds that a claim is old at the most while its writer lives: an hour for the request that carries the object, and as much for tries before it.
const CLAIM_LASTS: i64 = 2 * 3600;

/// Gives an object its name, unless another has it. Whether it did; if not, what is there may still be ours, with the answer lost.
pub(super) async fn put(store: &dyn ObjectStore, prefix: &Key, key: &Key, object: PutPayload) -> Result<bool, Error> {
    if decides(store, prefix).await? {
        return put_if_absent(store, key, object).await;
    }
    let claim = Key::from(format!("{key}.claim-{}", Uuid::new_v4().simple()));
    store.put(&claim, PutPayload::new()).await?;
    let put = put_if_alone(store, prefix, key, &claim, object).await;
    // One that stays is in nobody's way once the object is there, and else for as long as it lasts.
    let removed = store.delete(&claim).await;
    let put = put?;
    if !put {
        removed?;
    }
    Ok(put)
}

/// Whether a store holds to `If-None-Match`.
async fn decides(store: &dyn ObjectStore, prefix: &Key) -> Result<bool, Error> {
    let probe = prefix.clone().join(PROBE);
    for _ in 0..2 {
        match put_if_absent(store, &probe, PutPayload::new()).await {
            Ok(false) => return Ok(true),
            Ok(true) => {}
            // The library reports the status, 501 at Backblaze B2, only as text.
            Err(error)
                if matches!(error, Error::NotImplemented { .. })
                    || error.to_string().replace(' ', "").contains("NotImplemented") =>
            {
                break;
            }
            Err(error) => return Err(error),
        }
    }
    Ok(false)
}

async fn put_if_absent(store: &dyn ObjectStore, key: &Key, object: PutPayload) -> Result<bool, Error> {
    let put = async || store.put_opts(key, object.clone(), PutMode::Create.into()).await;
    let answer = match put().await {
        // The connection broke, and the library doesn't dare to ask again: `MinIO` closes it when it has refused a PUT. The condition keeps what arrived.
        Err(Error::Generic { .. }) => put().await,
        answer => answer,
    };
    match answer {
        Ok(_) => Ok(true),
        Err(Error::AlreadyExists { .. } | Error::Precondition { .. }) => Ok(false),
        Err(error) => Err(error),
    }
}

async fn put_if_alone(
    store: &dyn ObjectStore,
    prefix: &Key,
    key: &Key,
    claim: &Key,
    object: PutPayload,
) -> Result<bool, Error> {
    let there: Vec<ObjectMeta> = store.list(Some(prefix)).try_collect().await?;
    let Some(ours) = there.iter().find(|found| found.location == *claim) else { return Ok(false) };
    let claims = format!("{key}.claim-");
    let is_alive = |other: &ObjectMeta| ours.last_modified.timestamp() - other.last_modified.timestamp() < CLAIM_LASTS;
    let is_taken = there.iter().any(|found| {
        let is_claim = found.location != *claim && found.location.as_ref().starts_with(&claims);
        found.location == *key || (is_claim && is_alive(found))
    });
    if is_taken {
        return Ok(false);
    }
    store.put(key, object).await?;
    Ok(true)
}
