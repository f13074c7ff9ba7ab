"""Numbered messages from the stock Python client, checked for loss, order and duplicates."""

import random
import threading
import time
from collections import Counter
from dataclasses import dataclass
from typing import Any

import pulsar

TICKS_PER_SECOND = 100
DRAIN_TIMEOUT_SECONDS = 60


@dataclass(frozen=True)
class Shape:
    """A workload in which the topic of rank k has weight k ** -zipf."""

    seed: int = 1
    topics: int = 64
    bundles: int = 32
    zipf: float = 0.6
    rate: int = 3000
    size: int = 2048

    @property
    def namespace(self) -> str:
        return f"public/skew{self.seed}"

    def weights(self) -> dict[str, float]:
        return {f"{self.namespace}/t{rank}": (rank + 1) ** -self.zipf for rank in range(self.topics)}


class Stream:
    """One topic's producer and consumer."""

    def __init__(self, client: Any, topic: str, size: int) -> None:
        self.size = size
        self.sent = self.received = self.duplicated = self.reordered = 0
        self.failures: Counter[str] = Counter()
        self.consumer = client.subscribe(topic, "verifier", message_listener=self.on_message)
        self.producer = client.create_producer(topic, batching_enabled=False, block_if_queue_full=True)

    def send(self) -> None:
        self.producer.send_async(self.sent.to_bytes(8, "big").ljust(self.size), self.on_receipt)
        self.sent += 1

    def on_receipt(self, result: Any, _message_id: Any) -> None:
        if result != pulsar.Result.Ok:
            self.failures[f"failed_{result.name}"] += 1

    def on_message(self, consumer: Any, message: Any) -> None:
        number = int.from_bytes(message.data()[:8], "big")
        if number == self.received:
            self.received += 1
        elif number < self.received:
            self.duplicated += 1
        else:
            self.reordered += 1
        consumer.acknowledge(message)


class Traffic:
    """Publishes in the background. A topic's rate follows its value in `weights`, which may be changed meanwhile."""

    def __init__(self, service_url: str, shape: Shape) -> None:
        self.shape, self.weights = shape, shape.weights()
        self.client = pulsar.Client(service_url, logger=pulsar.ConsoleLogger(pulsar.LoggerLevel.Error))
        self.streams = [Stream(self.client, topic, shape.size) for topic in self.weights]
        self.stopped = threading.Event()
        self.thread = threading.Thread(target=self.publish, daemon=True)
        self.thread.start()

    def publish(self) -> None:
        rng, start, ticks = random.Random(self.shape.seed), time.monotonic(), 0
        per_weight = self.shape.rate / TICKS_PER_SECOND / sum(self.shape.weights().values())
        while not self.stopped.wait(start + ticks / TICKS_PER_SECOND - time.monotonic()):
            ticks += 1
            weights = list(self.weights.values())
            for stream in rng.choices(self.streams, weights, k=round(per_weight * sum(weights))):
                stream.send()

    def finish(self) -> dict[str, int]:
        """Stops publishing, waits for the consumers, and returns the totals."""
        self.stopped.set()
        self.thread.join()
        deadline = time.monotonic() + DRAIN_TIMEOUT_SECONDS
        while time.monotonic() < deadline and any(stream.received < stream.sent for stream in self.streams):
            time.sleep(0.1)
        self.client.close()
        totals: Counter[str] = Counter()
        for stream in self.streams:
            totals.update(sent=stream.sent, lost=stream.sent - stream.received, failed=stream.failures.total())
            totals.update(stream.failures, reordered=stream.reordered, duplicated=stream.duplicated)
        return dict(totals)
