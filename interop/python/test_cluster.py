"""The manners of a cluster: whichever broker is asked, the right one does it, and all of them know."""

import itertools
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pulsar
import pytest

from broker import eventually, rest
from cluster import Cluster
from conftest import connect, connected
from messages import receive_distinct

pytestmark = pytest.mark.beyond_pulsar(reason="it starts brokers of its own")
NEXT = itertools.count()


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    settings = {"forceDeleteNamespaceAllowed": "true"}
    with Cluster(tmp_path_factory.mktemp("cluster"), settings=settings) as cluster:
        yield cluster


@pytest.fixture
def client(cluster):
    with connected(cluster.url) as client:
        yield client


@pytest.fixture
def space(cluster):
    """A namespace whose bundles are spread over the brokers."""
    name = f"public/cluster-{next(NEXT)}"
    cluster.members[0].put(f"namespaces/{name}", {"bundles": {"numBundles": 12}})
    yield name
    cluster.members[0].delete(f"namespaces/{name}", force="true")


def spread(cluster, space, count=30):
    """Topics of the namespace by who serves them; every broker has some."""
    topics = [f"persistent://{space}/{number}" for number in range(count)]
    owners = {topic: cluster.owner(topic)[0].id for topic in topics}
    assert len(set(owners.values())) == len(cluster.members)
    return owners


def elsewhere(cluster, topic):
    return cluster.owner(topic)[1]


def test_whoever_does_not_serve_a_topic_says_who_does(cluster, client, space):
    topic = f"persistent://{space}/one"
    producer = client.create_producer(topic)
    owner, other = cluster.owner(topic)
    path = f"{rest(topic)}/stats"
    sent = other.ask("GET", path, follow=False, subscriptionBacklogSize="true")
    assert sent.status_code == 307
    to = f"{owner.web}/admin/v2/{path}?subscriptionBacklogSize=true&authoritative=true"
    assert sent.headers["Location"] == to
    assert owner.ask("GET", path, follow=False).status_code == 200
    assert other.get(path)["publishers"][0]["producerName"] == producer.producer_name()


def test_a_policy_set_anywhere_is_followed_by_the_owner_within_a_second(cluster, client, space):
    for scope in ("namespace", "topic"):
        topic = f"persistent://{space}/{scope}"
        held = client.create_producer(topic)
        other = elsewhere(cluster, topic)
        if scope == "namespace":
            other.post(f"namespaces/{space}/maxProducersPerTopic", 1)
        else:
            other.post(f"{rest(topic)}/maxProducers", 1)

        def is_refused():
            try:
                client.create_producer(topic).close()
            except pulsar.PulsarException:
                return True

        eventually(is_refused, within=1)
        held.close()
        if scope == "namespace":
            other.delete(f"namespaces/{space}/maxProducersPerTopic")


def test_settings_changed_at_one_broker_hold_at_all_and_after_a_restart(tmp_path):
    with Cluster(tmp_path, number=1) as cluster:
        one, *others = cluster.members
        assert one.get("brokers/configuration/values") == {}
        assert "allowAutoTopicCreation" in one.get("brokers/configuration")
        one.post("brokers/configuration/allowAutoTopicCreation/false")
        changed = {"allowAutoTopicCreation": "false"}
        for other in others:
            eventually(lambda: other.get("brokers/configuration/values") == changed, within=1)
            assert other.get("brokers/configuration/runtime")["allowAutoTopicCreation"] == "false"
        client = connect(cluster.url)
        for number in range(12):
            with pytest.raises(pulsar.PulsarException):
                client.create_producer(f"new-{number}")
        client.close()
        for refused in ["clusterName/x", "loadBalancerLoadSheddingStrategy/x", "defaultNumPartitions/0", "nothing/1"]:
            assert one.ask("POST", f"brokers/configuration/{refused}").status_code == 412, refused

        cluster.stop()
        cluster.start()
        assert all(member.get("brokers/configuration/values") == changed for member in cluster.members)
        others[1].delete("brokers/configuration/allowAutoTopicCreation")
        for member in cluster.members:
            eventually(lambda: member.get("brokers/configuration/values") == {}, within=1)
        client = connect(cluster.url)
        client.create_producer("new").send(b"x")
        client.close()


def test_partitions_everywhere_are_one_topic(cluster, client, space):
    topic, count = f"persistent://{space}/parts", 12
    one = cluster.members[0]
    one.put(f"{rest(topic)}/partitions", count)
    consumer = client.subscribe(topic, "s")
    producer = client.create_producer(topic)
    for number in range(5 * count):
        producer.send(b"%d" % number)
    for member in cluster.members:
        stats = member.get(f"{rest(topic)}/partitioned-stats", perPartition="true")
        assert len(stats["partitions"]) == count
        assert (stats["msgInCounter"], stats["subscriptions"]["s"]["msgBacklog"]) == (5 * count, 5 * count)
        assert member.get(f"{rest(topic)}/subscriptions") == ["s"]
        internal = member.get(f"{rest(topic)}/partitioned-internalStats")["partitions"]
        assert sum(part["numberOfEntries"] for part in internal.values()) == 5 * count

    one.post(f"{rest(topic)}/subscription/s/skip_all")
    assert one.get(f"{rest(topic)}/partitioned-stats")["subscriptions"]["s"]["msgBacklog"] == 0
    consumer.close()
    one.put(f"{rest(topic)}/subscription/t", {"ledgerId": -1, "entryId": -1})
    assert one.get(f"{rest(topic)}/partitioned-stats")["subscriptions"]["t"]["msgBacklog"] == 5 * count
    for name in "st":
        one.delete(f"{rest(topic)}/subscription/{name}")
    assert one.get(f"{rest(topic)}/partitioned-stats")["subscriptions"] == {}
    producer.close()
    one.delete(f"{rest(topic)}/partitions")
    assert one.get(f"persistent/{space}") == []


def test_whoever_is_asked_reaches_all_partitions(cluster, client, space):
    topic, count = f"persistent://{space}/parts", 12
    path, asked = rest(topic), cluster.members[1]
    asked.put(f"{path}/partitions", count)
    assert len({cluster.owner(f"{topic}-partition-{index}")[0].id for index in range(count)}) > 1
    asked.put(f"{path}/subscription/s", {"ledgerId": -1, "entryId": -1, "properties": {"a": "b"}})
    producer = client.create_producer(topic)
    for number in range(2 * count):
        producer.send(b"%d" % number)

    def backlog():
        return asked.get(f"{path}/partitioned-stats")["subscriptions"]["s"]["msgBacklog"]

    for way, body, left in [
        ("resetcursor", "latest", 0),
        ("resetcursor", {"ledgerId": -1, "entryId": -1}, 2 * count),
        ("resetcursor/9223372036854775807", None, 0),
        ("resetcursor/0", None, 2 * count),
    ]:
        asked.post(f"{path}/subscription/s/{way}", body)
        assert backlog() == left, (way, body)
    assert asked.get(f"{path}/subscription/s/properties") == {"a": "b"}
    assert asked.ask("GET", f"{path}/subscription/none/properties").status_code == 404

    assert asked.get(f"{path}/compaction") == {"status": "NOT_RUN", "lastError": ""}
    asked.put(f"{path}/compaction")
    eventually(lambda: asked.get(f"{path}/compaction")["status"] == "SUCCESS")

    ends = asked.post(f"{path}/terminate/partitions")
    assert {int(index): end["partitionIndex"] for index, end in ends.items()} == {at: at for at in range(count)}
    with pytest.raises(pulsar.PulsarException):
        for _ in range(count):
            producer.send(b"more")


def test_names_with_spaces_are_the_same_everywhere(cluster, space):
    path, asked = f"persistent/{space}/my topic", cluster.members[0]
    asked.put(f"{path}/partitions", 6)
    asked.put(f"{path}/subscription/my sub", "earliest")
    asked.post(f"{path}/partitions", 12)
    for index in range(12):
        assert asked.get(f"{path}-partition-{index}/subscriptions") == ["my sub"]
    asked.delete(f"{path}/partitions")
    assert asked.get(f"persistent/{space}") == []


def test_a_subscription_makes_partitions_everywhere(cluster, space):
    topic, asked = f"persistent://{space}/new", cluster.members[0]
    policy = {"allowAutoTopicCreation": True, "topicType": "partitioned", "defaultNumPartitions": 12}
    asked.post(f"namespaces/{space}/autoTopicCreation", policy)
    asked.put(f"{rest(topic)}/subscription/s", "earliest")
    assert asked.get(f"{rest(topic)}/partitions")["partitions"] == 12
    for index in range(12):
        assert asked.get(f"{rest(topic)}-partition-{index}/subscriptions") == ["s"]


def test_what_is_done_to_a_namespace_is_done_at_every_broker(cluster, client, space):
    owners = spread(cluster, space)
    consumers = [client.subscribe(topic, "s") for topic in owners]
    producers = [client.create_producer(topic) for topic in owners]
    for producer in producers:
        producer.send(b"x")
    backlog = lambda: sum(
        cluster.members[0].get(f"{rest(topic)}/stats")["subscriptions"]["s"]["msgBacklog"] for topic in owners
    )
    assert backlog() == len(owners)
    asked = cluster.members[1]
    asked.post(f"namespaces/{space}/clearBacklog/s")
    assert backlog() == 0
    for consumer in consumers:
        consumer.close()
    asked.post(f"namespaces/{space}/unsubscribe/s")
    assert all(asked.get(f"{rest(topic)}/subscriptions") == [] for topic in owners)

    def served():
        bundles = itertools.chain(*(one.get(f"brokers/standalone/{one.id}/ownedNamespaces") for one in cluster.members))
        return [bundle for bundle in bundles if bundle.startswith(f"{space}/")]

    assert served()
    # With nobody to come back, nobody serves them.
    for producer in producers:
        producer.close()
    asked.put(f"namespaces/{space}/unload")
    assert served() == []


def test_a_namespace_in_use_everywhere_can_be_deleted(cluster):
    space, asked = f"public/doomed-{next(NEXT)}", cluster.members[2]
    asked.put(f"namespaces/{space}", {"bundles": {"numBundles": 12}})
    owners = spread(cluster, space)
    with connected(cluster.url) as client:
        held = [client.create_producer(topic) for topic in owners]
        passing = client.create_producer(f"non-persistent://{space}/passing")
        assert asked.ask("DELETE", f"namespaces/{space}").status_code == 409
        asked.delete(f"namespaces/{space}", force="true")
        for member in cluster.members:
            assert member.ask("GET", f"namespaces/{space}").status_code == 404
            assert space not in member.get("namespaces/public")
        assert held and passing


def test_topics_that_keep_nothing_are_listed_by_every_broker(cluster, client, space):
    topics = sorted(f"non-persistent://{space}/{number}" for number in range(20))
    held = [client.create_producer(topic) for topic in topics]
    assert len({cluster.owner(topic)[0].id for topic in topics}) > 1
    for member in cluster.members:
        assert sorted(member.get(f"namespaces/{space}/topics", mode="NON_PERSISTENT")) == topics
        assert sorted(member.get(f"non-persistent/{space}")) == topics
    assert len(held) == 20


def test_a_cordoned_broker_gets_no_more_bundles(cluster, space):
    closed, other = cluster.members[1], cluster.members[0]

    def owners():
        """Who gets the bundles of a namespace, when they are given anew."""
        other.put(f"namespaces/{space}/unload")
        return {cluster.owner(f"persistent://{space}/{number}")[0].id for number in range(40)}

    # Whoever is asked.
    other.put(f"brokers/standalone/{closed.id}/cordon")
    try:
        eventually(lambda: other.get("brokers/cordoned") == [closed.id], within=1)
        eventually(lambda: closed.id not in owners(), within=5)
        for _ in range(3):
            assert owners() == {member.id for member in cluster.members if member is not closed}
        low, high = other.get(f"namespaces/{space}/bundles")["boundaries"][:2]
        refused = other.ask("PUT", f"namespaces/{space}/{low}_{high}/unload", destinationBroker=closed.id)
        assert refused.status_code == 503 and "takes no bundles" in refused.text
    finally:
        other.delete(f"brokers/standalone/{closed.id}/cordon")
    eventually(lambda: other.get("brokers/cordoned") == [], within=1)
    eventually(lambda: closed.id in owners(), within=20)
    assert other.ask("PUT", "brokers/standalone/nobody:1/cordon").status_code == 404


def test_a_move_is_logged_with_source_destination_and_duration(cluster):
    space, admin = f"public/logged-{next(NEXT)}", cluster.members[0]
    admin.put(f"namespaces/{space}", {"bundles": {"numBundles": 1}})
    admin.put(f"persistent/{space}/one")
    source, destination = cluster.owner(f"persistent://{space}/one")
    bundle = f"{space}/0x00000000_0xffffffff"
    admin.put(f"namespaces/{bundle}/unload", destinationBroker=destination.id)
    line = f'"bundle_handed_over" bundle={bundle} from={source.id} to={destination.id} duration_ms='
    eventually(lambda: line in (cluster.directory / "log").read_text())


def test_a_move_is_listed_and_can_be_cancelled(cluster, client):
    space, one = f"public/moving-{next(NEXT)}", cluster.members[0]
    one.put(f"namespaces/{space}", {"bundles": {"numBundles": 1}})
    topics = [f"persistent://{space}/{number}" for number in range(400)]
    with ThreadPoolExecutor(16) as many:
        held = list(many.map(client.create_producer, topics))
        list(many.map(lambda producer: producer.send(b"x"), held))
    bundle = f"namespaces/{space}/0x00000000_0xffffffff"
    assert one.ask("DELETE", f"{bundle}/unload").status_code == 404, "it does not move"

    def move(to):
        return one.ask("PUT", f"{bundle}/unload", destinationBroker=to.id)

    with ThreadPoolExecutor(1) as mover:
        for _ in range(50):
            owner, to = cluster.owner(topics[0])
            moving, listed, ended = mover.submit(move, to), [], None
            while not moving.done() and ended != 204:
                listed += one.get("brokers/moves")
                ended = to.ask("DELETE", f"{bundle}/unload").status_code
                assert ended in (204, 404, 409)
            if ended == 204:
                break
    assert ended == 204
    assert moving.result().status_code == 503 and "cancelled" in moving.result().text
    assert cluster.owner(topics[0])[0] is owner
    assert one.get("brokers/moves") == []
    if listed:
        shown = {name: listed[0][name] for name in ("bundle", "from", "to")}
        assert shown == {"bundle": f"{space}/0x00000000_0xffffffff", "from": owner.id, "to": to.id}
    for producer in held[:20]:
        producer.send(b"y")
    one.delete(f"namespaces/{space}", force="true")


def test_a_broker_that_is_shut_down_hands_everything_over_first(tmp_path):
    with Cluster(tmp_path, number=2) as cluster:
        one, leaving = cluster.members[0], cluster.members[2]
        one.put("namespaces/public/busy", {"bundles": {"numBundles": 12}})
        topics = [f"persistent://public/busy/{number}" for number in range(30)]
        client = connect(cluster.url)
        consumers = [client.subscribe(topic, "s") for topic in topics]
        producers = [client.create_producer(topic) for topic in topics]
        assert leaving.id in {cluster.owner(topic)[0].id for topic in topics}
        errors, sent, ended = [], [0] * len(topics), threading.Event()

        def done(result, _):
            if result != pulsar.Result.Ok:
                errors.append(result)

        def publish():
            while not ended.is_set():
                for at, producer in enumerate(producers):
                    producer.send_async(b"%d" % sent[at], done)
                    sent[at] += 1
                time.sleep(0.01)

        publishing = threading.Thread(target=publish)
        publishing.start()
        time.sleep(0.5)
        leaving.post("brokers/shutdown")
        eventually(lambda: leaving.id not in one.get("brokers"), within=20)
        time.sleep(0.5)
        ended.set()
        publishing.join()
        for producer in producers:
            producer.flush()
        assert errors == []
        for at, consumer in enumerate(consumers):
            assert receive_distinct(consumer, sent[at]) == [str(number) for number in range(sent[at])]
        client.close()
        cluster.members.remove(leaving)

