"""A small data set that uses each kind of stored state, and the check that a broker serves all of it."""

from contextlib import closing
from datetime import timedelta
from typing import Any

import pulsar
from processes import TIMEOUT_SECONDS, Broker, until
from pulsar.schema import StringSchema

NAMESPACE = "acme/orders"
TOPIC, REST = f"persistent://{NAMESPACE}/", f"persistent/{NAMESPACE}/"
RETENTION = {"retentionTimeInMinutes": -1, "retentionSizeInMB": -1}
MESSAGES = [b"message %d" % number for number in range(30)]
TIMEOUT_MS = TIMEOUT_SECONDS * 1000


def connect(broker: Broker) -> "closing[Any]":
    logger = pulsar.ConsoleLogger(pulsar.LoggerLevel.Error)
    return closing(
        pulsar.Client(f"pulsar://{broker.address}", logger=logger, operation_timeout_seconds=TIMEOUT_SECONDS)
    )


def read(client: Any, topic: str, **options: object) -> list[bytes]:
    """Returns every message of a topic."""
    with closing(client.create_reader(topic, pulsar.MessageId.earliest, **options)) as reader:
        messages = []
        while reader.has_message_available():
            messages.append(reader.read_next(TIMEOUT_MS).data())
        return messages


def subscription(broker: Broker, topic: str) -> Any:
    return broker.admin("GET", f"{REST}{topic}/stats")["subscriptions"]["s"]


def write(broker: Broker) -> None:
    broker.admin("PUT", "tenants/acme", {"allowedClusters": ["standalone"], "adminRoles": ["alice"]})
    broker.admin("PUT", f"namespaces/{NAMESPACE}", {"retention_policies": RETENTION, "deduplicationEnabled": True})
    broker.admin("PUT", f"{REST}partitioned/partitions", 2)
    with connect(broker) as client:
        consumer = client.subscribe(TOPIC + "queue", "s", pulsar.ConsumerType.Shared)
        for name in ("queue", "compacted", "partitioned", "batched"):
            producer = client.create_producer(TOPIC + name, "writer", batching_enabled=name == "batched")
            for number, message in enumerate(MESSAGES):
                producer.send_async(message, None, partition_key=str(number % 5))
            producer.flush()
        for received in [consumer.receive(TIMEOUT_MS) for _ in MESSAGES][::2]:
            consumer.acknowledge(received)
        until(lambda: subscription(broker, "queue")["msgBacklog"] == len(MESSAGES) // 2)

        broker.admin("PUT", f"{REST}compacted/compaction")
        until(lambda: broker.admin("GET", f"{REST}compacted/compaction")["status"] == "SUCCESS")
        broker.admin("POST", f"{REST}batched/terminate")
        client.create_producer(TOPIC + "typed", schema=StringSchema()).send("text")
        client.subscribe(TOPIC + "delayed", "s", pulsar.ConsumerType.Shared)
        producer = client.create_producer(TOPIC + "delayed")
        producer.send(b"later", deliver_after=timedelta(days=36500))
        producer.send(b"now")


def verify(broker: Broker) -> None:
    """Checks everything that `write` stored, and that topics accept new messages. May be repeated."""
    assert broker.admin("GET", "tenants/acme")["adminRoles"] == ["alice"]
    assert broker.admin("GET", f"namespaces/{NAMESPACE}/retention") == RETENTION
    assert broker.admin("GET", f"schemas/{NAMESPACE}/typed/schema")["type"] == "STRING"
    with connect(broker) as client:
        assert read(client, TOPIC + "queue") == read(client, TOPIC + "batched") == MESSAGES
        assert read(client, TOPIC + "compacted", is_read_compacted=True) == MESSAGES[-5:]
        partitions = client.get_topic_partitions(TOPIC + "partitioned")
        assert sorted(message for name in partitions for message in read(client, name)) == sorted(MESSAGES)
        assert client.create_producer(TOPIC + "queue", "writer").last_sequence_id() == len(MESSAGES) - 1
        for name, expected in ("queue", MESSAGES[1::2]), ("delayed", [b"now"]):
            consumer = client.subscribe(TOPIC + name, "s", pulsar.ConsumerType.Shared)
            assert [consumer.receive(TIMEOUT_MS).data() for _ in expected] == expected
        assert subscription(broker, "delayed")["msgBacklog"] == 2
        assert broker.admin("GET", f"{REST}batched/internalStats")["state"] == "Terminated"

        client.create_producer(TOPIC + "typed", schema=StringSchema()).send("more")
        assert read(client, TOPIC + "typed")[:2] == [b"text", b"more"]
