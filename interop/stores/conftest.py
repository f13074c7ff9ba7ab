"""A three-broker cluster under load, shared by the smoke test and the rolling upgrade."""

import math
from contextlib import ExitStack

import pytest
from processes import BINARY, STORES, TIMEOUT_SECONDS, Broker, cluster_settings, until
from traffic import Traffic


class LoadedCluster:
    def __init__(self, directory, stack):
        self.directory, self.stack, self.brokers = directory, stack, {}

    def start(self, number, binary=BINARY):
        settings = cluster_settings(STORES["zookeeper"] + "/loaded", copies=2)
        settings |= {"brokerServicePort": 24550 + number, "webServicePort": 24560 + number}
        broker = Broker(self.directory / f"broker-{number}.log", ["broker"], settings, binary)
        self.brokers[number] = self.stack.enter_context(broker)

    def start_traffic(self):
        url = "pulsar://" + ",".join(broker.address for broker in self.brokers.values())
        self.topics = [f"topic-{number}" for number in range(8)]
        self.traffic = Traffic([url], self.topics, rate=20, log=self.directory / "clients.log")
        self.stack.callback(self.traffic.close)
        self.traffic.start()
        self.await_progress()

    def await_progress(self):
        """Waits until every topic has stored a message that was sent after this call."""
        self.traffic.mark()
        assert math.isfinite(self.traffic.outages(TIMEOUT_SECONDS)[-1])

    def gather_at(self, number):
        """Moves every bundle to one broker."""
        destination = self.brokers[number]
        for source in set(self.brokers.values()) - {destination}:
            for bundle in source.bundles():
                source.admin("PUT", f"namespaces/{bundle}/unload?destinationBroker={destination.name}")
                until(lambda bundle=bundle: bundle in destination.bundles())
        self.await_progress()

    def assert_nothing_lost(self):
        self.traffic.stop(TIMEOUT_SECONDS)
        print(self.traffic.summary())
        assert self.traffic.faults() == {}


@pytest.fixture
def cluster(tmp_path):
    with ExitStack() as stack:
        yield LoadedCluster(tmp_path, stack)
