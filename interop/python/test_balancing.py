"""Load balancing as a stock client and the REST API see it, on several brokers."""

import json

import pytest
import requests
from broker import eventually
from cluster import Cluster
from conftest import connected

pytestmark = pytest.mark.beyond_pulsar(reason="it starts brokers of its own")
POLICIES = "clusters/standalone/namespaceIsolationPolicies"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    settings = {"loadManagerClassName": "extensible", "loadBalancerReportUpdateMinIntervalMillis": 200}
    with Cluster(tmp_path_factory.mktemp("balancing"), number=5, settings=settings) as cluster:
        yield cluster


def lookup(member, namespace):
    return requests.get(f"{member.web}/lookup/v2/topic/persistent/{namespace}/t", timeout=30)


def policy(namespace, primary, scope, min_limit="1"):
    failover = {"policy_type": "min_available", "parameters": {"min_limit": min_limit, "usage_threshold": "80"}}
    return {"namespaces": [namespace], "primary": [primary], "auto_failover_policy": failover, "unload_scope": scope}


@pytest.mark.parametrize(("topic", "field"), [("broker", "weightedMaxEMA"), ("top-bundles", "topBundlesLoadData")])
def test_load_topic_carries_every_broker(cluster, topic, field):
    with connected(cluster.url) as client:
        consumer = client.subscribe(f"non-persistent://pulsar/system/loadbalancer-{topic}-load-data", "s")
        unseen = {member.id for member in cluster.members}
        while unseen:
            message = consumer.receive(30_000)
            assert field in json.loads(message.data())
            unseen.discard(message.partition_key())


def test_isolation_policy_is_in_force_on_every_broker_when_it_is_set(cluster):
    first, second, third = cluster.members
    namespace = "public/isolated"
    first.put(f"namespaces/{namespace}")
    assert lookup(first, namespace).ok

    first.call("POST", f"{POLICIES}/p", policy(namespace, "absent-host", "none"))
    assert lookup(first, namespace).ok, "nothing is unloaded"
    second.call("POST", f"{POLICIES}/p", policy(namespace, "absent-host", "all_matching"))
    eventually(lambda: all("isolation policies" in lookup(member, namespace).text for member in cluster.members))

    third.call("POST", f"{POLICIES}/p", policy(namespace, "127.0.0.1", "changed"))
    for member in cluster.members:
        assert lookup(member, namespace).ok
        assert member.get(POLICIES) == {"p": member.get(f"{POLICIES}/p")}
        brokers = member.get(f"{POLICIES}/brokers")
        assert [broker["brokerName"] for broker in brokers if broker["isPrimary"]] == [first.id, second.id, third.id]
        assert member.get(f"{POLICIES}/brokers/{third.id}") == brokers[2]
    assert not lookup(second, "public/default").ok, "a primary host serves no other namespace"
    first.delete(f"{POLICIES}/p")
    assert lookup(second, "public/default").ok


def test_unusable_isolation_policy_is_rejected(cluster):
    for invalid in [policy("t/n", "h", "everything"), policy("t/n", "h", "none", min_limit="few")]:
        assert cluster.members[0].ask("POST", f"{POLICIES}/invalid", invalid).status_code == 400


def test_split_follows_the_algorithm_settings(cluster):
    member = cluster.members[0]
    member.put("namespaces/public/split", {"bundles": {"numBundles": 1}})
    changes = ["defaultNamespaceBundleSplitAlgorithm", "supportedNamespaceBundleSplitAlgorithms"]
    for key in changes:
        member.call("POST", f"brokers/configuration/{key}/topic_count_equally_divide")
    eventually(lambda: all(len(other.get("brokers/configuration/values")) == 2 for other in cluster.members))
    path = "namespaces/public/split/0x00000000_0xffffffff/split"
    assert "Unsupported" in member.ask("PUT", path, splitAlgorithmName="range_equally_divide").text
    assert "topic_count_equally_divide found no split boundary" in member.ask("PUT", path).text


def test_debug_mode_logs_every_cycle(tmp_path):
    settings = {"loadManagerClassName": "plerion", "loadBalancerDebugModeEnabled": "true"}
    with Cluster(tmp_path, number=19, settings=settings):
        eventually(lambda: (tmp_path / "log").read_text().count("balance_cycle") >= 2, within=60)
