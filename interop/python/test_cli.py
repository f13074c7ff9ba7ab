"""`plerion admin` and `plerion client` against a cluster, checked with the stock client and the REST API."""

import json
import subprocess

import pulsar
import pytest
from broker import eventually, rest
from cli import Cli
from cluster import Cluster
from conftest import connected

pytestmark = pytest.mark.beyond_pulsar(reason="it starts brokers of its own")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    settings = {"loadBalancerSheddingEnabled": "false"}
    with Cluster(tmp_path_factory.mktemp("cli"), brokers=2, number=7, settings=settings) as cluster:
        yield cluster


@pytest.fixture
def cli(cluster):
    return Cli(cluster.members[1].web, cluster.url)


@pytest.fixture
def client(cluster):
    with connected(cluster.url) as client:
        yield client


@pytest.mark.parametrize("group", ["", "brokers"])
def test_dynamic_config_is_set_listed_and_deleted(cli, group):
    assert "maxTenants" in cli.admin(f"{group} list-dynamic-config")
    cli.admin(f"{group} update-dynamic-config --config maxTenants --value 70")
    assert cli.admin(f"{group} get-all-dynamic-config") == {"maxTenants": "70"}
    assert cli.admin(f"{group} get-runtime-config")["maxTenants"] == "70"
    assert "412" in cli.text(f"admin {group} update-dynamic-config -c maxTenants -v many", code=1)
    cli.admin(f"{group} delete-dynamic-config --config maxTenants")
    assert cli.admin(f"{group} get-all-dynamic-config") == {}


def test_bundles_move_and_split(cli, cluster):
    topic = "persistent://public/moving/t"
    cli.admin("namespaces create public/moving -b 2")
    cli.admin(f"topics create {topic}")
    bundle = cli.text(f"admin topics bundle-range {topic}").strip()
    unload = f"namespaces unload public/moving --bundle {bundle}"
    for command in (f"{unload} -d", f"{unload} --destinationBroker", f"topics unload {topic} --dest"):
        _, other = cluster.owner(topic)
        cli.admin(f"{command} {other.id}")
        eventually(lambda other=other: cluster.owner(topic)[0] is other)
        eventually(lambda other=other: cli.admin(f"topics lookup {topic}")["httpUrl"] == other.web)
    assert "409" in cli.text(f"admin topics unload {topic} --dest absent", code=1)

    # Only a bundle with several topics is split.
    for number in range(16):
        cluster.members[0].put(f"{rest(topic)}-{number}")
    cut = int(bundle.split("_")[0], 16) + 16
    cli.admin(f"namespaces split-bundle public/moving -b {bundle} -san specified_positions_divide -sb {cut:#x}")
    eventually(lambda: f"{cut:#010x}" in cli.admin("namespaces bundles public/moving")["boundaries"])


def test_clusters_and_tenants_keep_omitted_fields_on_update(cli, cluster):
    cli.admin("clusters create east --url http://east.invalid:8080")
    cli.admin("clusters update east --broker-url pulsar://east.invalid:6650")
    east = cli.admin("clusters get east")
    assert (east["serviceUrl"], east["brokerServiceUrl"]) == ("http://east.invalid:8080", "pulsar://east.invalid:6650")
    assert [row["broker"] for row in cli.admin("brokers list --format json")] == [one.id for one in cluster.members]
    cli.admin("clusters create-failure-domain east --domain-name rack --broker-list a:1")
    assert cli.admin("clusters list-failure-domains east") == {"rack": {"brokers": ["a:1"]}}
    cli.admin("clusters delete-failure-domain east --domain-name rack")

    cli.admin("tenants create acme -r alice -c east")
    cli.admin("tenants update acme -r bob")
    assert cli.admin("tenants get acme") == {"adminRoles": ["bob"], "allowedClusters": ["east"]}
    assert cli.text("admin tenants list --format table") == "acme\npublic\npulsar\n"
    cli.admin("tenants delete acme")
    cli.admin("clusters delete east")
    assert cli.admin("clusters list") == ["standalone"]


def test_placement_constraints_round_trip(cli):
    cli.admin("ns-isolation-policy set standalone vip --namespaces vip/.* --primary fast-.*")
    assert cli.admin("ns-isolation-policy get standalone vip")["primary"] == ["fast-.*"]
    assert cli.admin("ns-isolation-policy brokers standalone")[0]["isPrimary"] is False
    cli.admin("ns-isolation-policy delete standalone vip")
    cli.admin("namespaces create public/apart")
    cli.admin("namespaces set-anti-affinity-group public/apart -g blue")
    assert cli.admin("namespaces get-anti-affinity-group public/apart") == "blue"


@pytest.mark.parametrize(("group", "target"), [("namespaces", "public/policies"), ("topics", "policies")])
def test_policies_round_trip(cli, group, target):
    cli.admin(f"{group} create {target}")
    for policy, options, expected in [
        ("retention", "-t 2h -s -1", '"retentionTimeInMinutes": 120, "retentionSizeInMB": -1'),
        ("message-ttl", "-ttl 3m", "180"),
        ("deduplication", "--disable", "false"),
        ("dispatch-rate", "-md 5 -dt 2", '"dispatchThrottlingRateInMsg": 5'),
        ("publish-rate", "-b 9", '"publishThrottlingRateInByte": 9'),
        ("backlog-quota", "-l 1M -p producer_exception", '"limitSize": 1048576'),
    ]:
        read = f"{group} get-{policy.replace('quota', 'quotas')} {target}"
        cli.admin(f"{group} set-{policy} {target} {options}")
        assert expected in json.dumps(cli.admin(read))
        cli.admin(f"{group} remove-{policy} {target}")
        assert expected not in json.dumps(cli.admin(read))
    cli.admin(f"{group} grant-permission {target} --role app --actions produce")
    assert cli.admin(f"{group} permissions {target}") == {"app": ["produce"]}
    cli.admin(f"{group} revoke-permission {target} --role app")
    assert cli.admin(f"{group} permissions {target}") == {}
    cli.admin(f"{group} delete {target}")


def test_subscription_is_peeked_skipped_and_reset(cli, topic):
    target = f"{topic} -s 'a b'"

    def backlog():
        return [message["payload"] for message in cli.admin(f"topics peek-messages {target} -n 9")]

    cli.admin(f"topics create-subscription {target}")
    cli.text(f"client produce {topic}", stdin="one\ntwo\nthree\n")
    assert cli.admin(f"topics subscriptions {topic}") == ["a b"]
    for reset in ("-t 1h", "-m earliest"):
        cli.admin(f"topics skip {target} -n 1")
        assert backlog() == ["two", "three"]
        assert cli.text(f"client consume {target}") == "two\n"
        assert backlog() == ["three"]
        cli.admin(f"topics clear-backlog {target}")
        assert backlog() == []
        cli.admin(f"topics reset-cursor {target} {reset}")
    assert backlog() == ["one", "two", "three"]
    cli.admin(f"topics unsubscribe {target}")
    assert "subscription not found" in cli.text(f"admin topics peek-messages {target}", code=1)


def test_schema_is_uploaded_and_deleted(cli, topic, tmp_path):
    (tmp_path / "schema").write_text('{"type": "STRING", "schema": "", "properties": {}}')
    cli.admin(f"topics create {topic}")
    cli.admin(f"schemas upload {topic} -f {tmp_path}/schema")
    assert cli.admin(f"schemas get {topic} -v 0")["type"] == "STRING"
    cli.admin(f"schemas delete {topic}")
    assert "404" in cli.text(f"admin schemas get {topic}", code=1)


def test_stock_consumer_receives_what_the_cli_produces(cli, client, topic):
    cli.admin(f"topics create-partitioned-topic {topic} -p 3")
    assert topic in cli.admin("topics list-partitioned-topics public/default")
    consumer = client.subscribe(topic, "s")
    assert cli.text(f"client produce {topic} -m a,b -n 2 -k hello -p x=1") == "4 messages successfully produced\n"
    received = [consumer.receive(30_000) for _ in range(4)]
    assert [message.data() for message in received] == [b"a", b"b", b"a", b"b"]
    assert (received[0].partition_key(), received[0].properties()) == ("hello", {"x": "1"})
    # In Java, "hello".hashCode() is 99162322.
    assert {message.topic_name() for message in received} == {f"{topic}-partition-{99162322 % 3}"}


def test_cli_decodes_compressed_batches_and_keeps_the_unprinted_rest(cli, client, topic):
    cli.admin(f"topics create-subscription {topic} -s s")
    batching = {"batching_enabled": True, "batching_max_publish_delay_ms": 60_000}
    producer = client.create_producer(topic, compression_type=pulsar.CompressionType.ZSTD, **batching)
    for payload in (b"text", b"\xff"):
        producer.send_async(payload, lambda *_: None, partition_key="k")
    producer.flush()

    assert cli.text(f"client consume {topic} -s s -n 1") == "text\n"
    read = map(json.loads, cli.text(f"client read {topic} -m earliest -n 2 --json").splitlines())
    for messages in (read, cli.admin(f"topics peek-messages {topic} -s s -n 2")):
        shown = [(message["key"], message["encoding"], message["payload"]) for message in messages]
        assert shown == [("k", "utf-8", "text"), ("k", "base64", "/w==")]


def test_producer_and_reader_follow_a_moving_topic(cli, cluster, topic):
    cluster.members[0].put(f"{rest(topic)}/subscription/keep")
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    reader = subprocess.Popen(cli.command(f"client read {topic} -m earliest -n 3"), **pipes)
    producer = subprocess.Popen(cli.command(f"client produce {topic}"), **pipes)
    try:
        for number in range(3):
            print(number, file=producer.stdin, flush=True)
            assert reader.stdout.readline() == f"{number}\n"
            cli.admin(f"topics unload {topic} --dest {cluster.members[number % 2].id}")
        assert producer.communicate(timeout=60)[0] == "3 messages successfully produced\n"
        assert reader.wait(60) == 0
    finally:
        reader.kill()
        producer.kill()
