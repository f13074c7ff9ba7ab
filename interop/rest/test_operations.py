"""The effects of admin operations, seen by a stock client, through every broker and across bundle moves."""

import contextlib
import itertools

import pulsar
import pytest
from broker import eventually, rest
from cli import Cli
from conftest import standalone

NUMBERS = itertools.count()


@pytest.fixture(scope="module")
def cluster():
    with standalone(2, managedLedgerMaxEntriesPerLedger=2, managedLedgerMinLedgerRolloverTimeMinutes=0) as members:
        yield members


@pytest.fixture
def client(cluster):
    logger = pulsar.ConsoleLogger(pulsar.LoggerLevel.Error)
    with contextlib.closing(pulsar.Client(cluster[0].web, logger=logger)) as client:
        yield client


@pytest.fixture
def admin(cluster):
    """Runs `plerion admin` against each broker in turn."""
    tools = itertools.cycle(Cli(member.web, "") for member in cluster)
    return lambda line: next(tools).admin(line)


@pytest.fixture
def namespace(admin):
    name = f"public/n{next(NUMBERS)}"
    admin(f"namespaces create {name}")
    return name


@pytest.fixture
def topic(namespace):
    return f"persistent://{namespace}/t"


@pytest.fixture
def partitions(admin, cluster, topic):
    """The two partitions of `topic`, on different brokers, with the subscription s."""
    admin(f"topics create-partitioned-topic {topic} -p 2")
    admin(f"topics create-subscription {topic} -s s")
    names = [f"{topic}-partition-{index}" for index in range(2)]
    for name, member in zip(names, cluster, strict=True):
        admin(f"topics unload {name} --dest {member.id}")
    assert {admin(f"topics stats {name}")["ownerBroker"] for name in names} == {member.id for member in cluster}
    return names


def publish(client, topic, count):
    with contextlib.closing(client.create_producer(topic)) as producer:
        ids = [producer.send(str(number).encode()) for number in range(count)]
    return [f"{one.ledger_id()}:{one.entry_id()}" for one in ids]


def relocations(admin, cluster, topic):
    """Yields with the topic on each broker, and once more after it was reloaded from storage."""
    for options in [*(f"--dest {member.id}" for member in cluster), ""]:
        admin(f"topics unload {topic} {options}")
        yield


def test_trim_respects_retention_and_backlog_but_truncate_does_not(admin, client, topic, partitions):
    def oldest():
        return [admin(f"topics examine-messages {name} -i earliest")[0]["payload"] for name in partitions]

    admin(f"topics set-retention {topic} -t -1 -s -1")
    for name in partitions:
        publish(client, name, 7)
        admin(f"topics skip {name} -s s -n 3")
    admin(f"topics trim-topic {topic}")
    assert oldest() == ["0", "0"]
    admin(f"topics delete-policies {topic}")
    admin(f"topics trim-topic {topic}")
    assert oldest() == ["2", "2"]

    admin(f"topics set-retention {topic} -t -1 -s -1")
    admin(f"topics truncate {topic}")
    admin(f"topics unload {topic}")
    info = admin(f"topics info-internal {topic}")["partitions"]
    assert [sum(ledger["entries"] for ledger in info[name]["ledgers"]) for name in partitions] == [0, 0]
    client.create_producer(topic).send(b"new")
    assert client.subscribe(topic, "s").receive(60_000).data() == b"new"


def test_expiry_and_properties_survive_moves(admin, client, cluster, topic):
    admin(f"topics create-subscription {topic} -s s")
    ids = publish(client, topic, 5)
    admin(f"topics expire-messages {topic} -s s -p {ids[2]}")
    admin(f"topics update-subscription-properties {topic} -s s -p a=b -p c=d")
    for _ in relocations(admin, cluster, topic):
        analysis = admin(f"topics analyze-backlog {topic} -s s")
        assert (analysis["messages"], analysis["firstMessageId"]) == (2, ids[3])
        assert admin(f"topics get-subscription-properties {topic} -s s") == {"a": "b", "c": "d"}
    assert admin(f"topics get-backlog-size {topic}") > admin(f"topics get-backlog-size {topic} -m {ids[2]}") > 0
    admin(f"topics update-subscription-properties {topic} -s s -c")
    assert admin(f"topics get-subscription-properties {topic} -s s") == {}


def test_backlog_analysis_skips_acknowledged_messages(admin, client, topic):
    consumer = client.subscribe(topic, "s")
    publish(client, topic, 5)
    for message in [consumer.receive(60_000) for _ in range(5)][1::2]:
        consumer.acknowledge(message)
    eventually(lambda: admin(f"topics analyze-backlog {topic} -s s")["messages"] == 3, within=60)


def test_dispatch_rate_throttles_only_its_subscription(admin, client, cluster, topic):
    def subscribe(name):
        return contextlib.closing(client.subscribe(topic, name, initial_position=pulsar.InitialPosition.Earliest))

    publish(client, topic, 20)
    admin(f"topics set-subscription-dispatch-rate {topic} -s slow -md 1 -dt 3600")
    assert admin(f"topics get-subscription-dispatch-rate {topic} -s slow")["ratePeriodInSecond"] == 3600
    admin(f"topics unload {topic}")
    for _ in relocations(admin, cluster, topic):
        with subscribe("slow"), subscribe("fast") as fast:
            assert [int(fast.receive(60_000).data()) for _ in range(20)] == list(range(20))
            assert cluster[0].get(f"{rest(topic)}/stats")["subscriptions"]["slow"]["msgOutCounter"] < 10
    with subscribe("slow") as slow:
        admin(f"topics remove-subscription-dispatch-rate {topic} -s slow")
        assert [int(slow.receive(60_000).data()) for _ in range(20)] == list(range(20))


def test_rejected_unsubscribe_deletes_nothing(client, cluster, namespace, topic, partitions):
    with contextlib.closing(client.subscribe(partitions[1], "s")):
        for member in cluster:
            assert member.ask("DELETE", f"{rest(topic)}/subscription/s").status_code == 412
            assert member.ask("POST", f"namespaces/{namespace}/unsubscribe/s").status_code == 412
    assert [cluster[0].get(f"{rest(name)}/subscriptions") for name in partitions] == [["s"], ["s"]]


def test_missing_partitions_are_created_and_listed_by_bundle(admin, namespace, topic, partitions):
    for name in partitions:
        admin(f"topics delete {name}")
    admin(f"topics create-missed-partitions {topic}")
    assert list(admin(f"topics info-internal {topic}")["partitions"]) == partitions
    listed = []
    for lower, upper in itertools.pairwise(admin(f"namespaces bundles {namespace}")["boundaries"]):
        hashes = admin(f"namespaces get-topic-positions {namespace} -b {lower}_{upper} -tl {topic}")
        assert admin(f"topics list {namespace} -b {lower}_{upper}") == list(hashes["topicHashPositions"])
        listed += hashes["topicHashPositions"]
    assert sorted(listed) == partitions


def test_analysis_of_a_long_backlog_stops_early(single):
    broker, subscription = single[0], "persistent/public/default/long/subscription/s"
    broker.put(subscription)
    with contextlib.closing(pulsar.Client(broker.web)) as client:
        producer = client.create_producer("long", block_if_queue_full=True, send_timeout_millis=0)
        for _ in range(10_000):
            producer.send_async(b"", lambda *_: None)
        producer.send(b"")
    analysis = broker.post(f"{subscription}/analyzeBacklog")
    assert analysis["aborted"]
    assert 0 < analysis["entries"] <= 10_000


def test_health_check_redirects_to_the_named_broker(cluster):
    for asked, named in itertools.product(cluster, cluster):
        response = asked.ask("GET", "brokers/health", brokerId=named.id)
        assert response.text == "ok"
        assert response.url.startswith(f"{named.web}/")
