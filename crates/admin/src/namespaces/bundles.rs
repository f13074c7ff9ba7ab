//! The bundles of a namespace.

use axum::Json;
use plerion_broker::{BundleName, TopicKind};
use plerion_placement::bundle::BundleRange;
use plerion_resources::BundlesData;
use plerion_resources::names::TopicName;

use super::life::{ABSENT, delete_topic};
use crate::app::{DONE, Done};
use crate::permitted::{Namespace, Permitted};
use crate::query::Parameters;
use crate::refusal::Refusal;

/// Whether a segment of a path names a bundle: `0x00000000_0x40000000`.
pub(super) fn is_range(text: &str) -> bool {
    text.parse::<BundleRange>().is_ok()
}

pub(super) async fn list(at: Permitted<Namespace>) -> Result<Json<BundlesData>, Refusal> {
    let found = at.broker.resources().namespaces().bundles(&at.target.0).await;
    Ok(Json(found.map_err(|error| Refusal::from(error).or_not_found(ABSENT))?.value))
}

/// The bundle that the path names; it must be one of the namespace's.
pub(super) async fn named(at: &Permitted<Namespace>) -> Result<BundleName, Refusal> {
    let namespace = &at.target.0;
    let text = at.params.get("policy");
    let range: BundleRange =
        text.parse().map_err(|error| Refusal::invalid(format!("Invalid bundle range: {error}")))?;
    let bundles = at.broker.bundles(namespace).await.map_err(|failure| Refusal::from(failure).or_not_found(ABSENT))?;
    bundles.into_iter().find(|bundle| bundle.range == range).ok_or_else(|| {
        Refusal::invalid(format!("{text} is not a bundle of {namespace}; see /admin/v2/namespaces/{namespace}/bundles"))
    })
}

pub(super) async fn unload_all(at: Permitted<Namespace>) -> Done {
    let unloaded = at.broker.unload_namespace(&at.target.0).await;
    unloaded.map_err(|failure| Refusal::from(failure).or_not_found(ABSENT))?;
    DONE
}

pub(super) async fn unload(at: Permitted<Namespace>, query: Parameters) -> Done {
    let bundle = named(&at).await?;
    let destination = query.get("destinationBroker").map(without_scheme).filter(|destination| !destination.is_empty());
    at.broker.unload_bundle(&bundle, destination).await?;
    DONE
}

/// Cancels what an unload with a destination has begun.
pub(super) async fn stay(at: Permitted<Namespace>) -> Done {
    at.broker.cancel_move(&named(&at).await?).await?;
    DONE
}

fn without_scheme(address: &str) -> &str {
    let address = address.split_once("://").map_or(address, |(_, rest)| rest);
    address.trim_end_matches('/')
}

/// Deletes what is in a bundle, if that is nothing or `force` is given, and unloads it. The bundle itself stays: the namespace
/// would have a hole without it.
pub(super) async fn delete(at: &Permitted<Namespace>, force: bool) -> Done {
    let bundle = named(at).await?;
    for name in at.broker.topics(&at.target.0, TopicKind::All).await? {
        let topic: TopicName = name.parse()?;
        if !bundle.includes(&topic) {
            continue;
        }
        if !force {
            return Err(Refusal::conflict("Cannot delete non empty bundle"));
        }
        delete_topic(at.by(), &topic).await?;
    }
    at.broker.unload_bundle(&bundle, None).await?;
    DONE
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broker_is_named_with_or_without_scheme() {
        assert_eq!(without_scheme("http://host:8080/"), "host:8080");
        assert_eq!(without_scheme("host:8080"), "host:8080");
    }
}
