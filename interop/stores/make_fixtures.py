"""Writes the upgrade fixtures with a released binary: PLERION_BIN=… make_fixtures.py RELEASE."""

import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import dataset
from processes import ETCD_PORT, FIXTURES, STORES, Broker, bookies, cluster_settings, etcd

ENDINGS = {"stopped": signal.SIGTERM, "killed": signal.SIGKILL}


def fill(broker: Broker, ending: str) -> None:
    with broker:
        dataset.write(broker)
        # Acknowledgements without a receipt become durable within 100 ms.
        time.sleep(1)
        broker.stop(ENDINGS[ending])


def pack(directory: Path, name: str, *members: str) -> None:
    """Archives `members`, turning preallocated space into holes."""
    sparse = directory.with_suffix(".sparse")
    subprocess.run(["cp", "-r", "--sparse=always", directory, sparse], check=True)
    options = ["--sparse", "--owner=0", "--group=0", "--exclude=LOG*", "--exclude=OPTIONS-*"]
    subprocess.run(["tar", *options, "-cJf", FIXTURES / f"{name}.tar.xz", "-C", sparse, *members], check=True)


def main(release: str, work: Path) -> None:
    log = work / "broker.log"
    for ending in ENDINGS:
        for count in (1, 3):
            data = work / f"embedded-{count}-{ending}"
            fill(Broker(log, ["standalone", "--data", data, "--brokers", count], {}), ending)
            pack(data, f"{release}-{data.name}", ".")
    cluster = work / "cluster"
    with bookies(cluster, 1), etcd(cluster / "etcd", ETCD_PORT):
        for url in STORES.values():
            for ending in ENDINGS:
                settings = cluster_settings(f"{url}/{ending}") | {"brokerServicePort": 24590, "webServicePort": 24591}
                fill(Broker(log, ["broker"], settings), ending)
    pack(cluster, f"{release}-cluster", "zookeeper", "bookie-0", "etcd/data")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as temporary:
        main(sys.argv[1], Path(temporary))
