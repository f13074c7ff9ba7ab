//! Averages and quotas in the metadata store.

use plerion_metadata::{Expect, MetadataStore, PutOptions};
use serde_json::{Value, json};

use super::support::{balancer, eventually, leader, settings, skew, stored};
use crate::members::{run_with, stop};
use crate::support::World;

const BUNDLE: &str = "public/default/0x00000000_0x20000000";

async fn put(member: &World, path: &str, value: &Value) {
    member.metadata.put(path, value.to_string().into(), Expect::Any, PutOptions::PERSISTENT).await.unwrap();
}

#[test]
fn new_leader_continues_stored_averages_and_deletes_obsolete_ones() {
    run_with(2, &settings(&[]), async |mut members| {
        let at = leader(&members).await;
        let old = members.remove(at);
        let averages = |member: &World| format!("/loadbalance/broker-time-average/{}", member.handle().broker_id());
        let (new, old_averages) = (&members[0], averages(&old));
        eventually("broker averages are stored", async || stored(new, &old_averages).await).await;
        let window = |samples| json!({"maxSamples": samples, "numSamples": samples / 2, "msgRateIn": 1000.0});
        let data = json!({"shortTermData": window(10), "longTermData": window(1000)});
        let paths = [BUNDLE, "public/default/0x00000000_0x40000000", "public/deleted/0x00000000_0xffffffff"]
            .map(|bundle| format!("/loadbalance/bundle-data/{bundle}"));
        for path in &paths {
            put(new, path, &data).await;
        }
        old.stop().await;
        skew(new).await;
        let is_continued = async || {
            let long_term_rate = stored(new, &averages(new)).await?["longTermMsgRateIn"].as_f64()?;
            let mut is_done = long_term_rate > 500.0 && stored(new, &paths[0]).await? != data;
            for path in [&paths[1], &paths[2], &old_averages] {
                is_done &= stored(new, path).await.is_none();
            }
            is_done.then_some(())
        };
        eventually("the history is continued and cleaned", is_continued).await;
        stop(members).await;
    });
}

#[test]
fn simple_stores_quotas_and_respects_fixed_ones() {
    run_with(1, &settings(&[("loadManagerClassName", "simple")]), async |members| {
        let member = &members[leader(&members).await];
        let (path, fixed) =
            (format!("/loadbalance/resource-quota/{BUNDLE}"), json!({"memory": 50_000.0, "dynamic": false}));
        put(member, &path, &fixed).await;
        put(member, "/loadbalance/resource-quota/default", &json!({"memory": -1})).await;
        eventually("the invalid quota is rejected", async || {
            (balancer(member).metrics().rejected_reports > 0).then_some(())
        })
        .await;
        skew(member).await;
        let is_stored = async || {
            stored(member, "/loadbalance/resource-quota/public/default/0xe0000000_0xffffffff").await?;
            stored(member, "/loadbalance/settings/load_factor_cpu").await?;
            let report = stored(member, &format!("/loadbalance/brokers/{}", member.handle().broker_id())).await?;
            (report["allocatedMemory"].as_f64()? > 50_000.0).then_some(())
        };
        eventually("quotas are stored and reported", is_stored).await;
        assert_eq!(stored(member, &path).await, Some(fixed));
        stop(members).await;
    });
}
