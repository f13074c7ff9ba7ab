"""Brokers and the servers under them, as child processes."""

import json
import os
import signal
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Self, TypeVar

import requests

ROOT = Path(__file__).parents[2]
FIXTURES = Path(__file__).parent / "fixtures"
BINARY = os.environ.get("PLERION_BIN", str(ROOT / "target/release/plerion"))
TIMEOUT_SECONDS = 120

# The cluster fixture records the addresses of its servers, so these ports are fixed.
ZOOKEEPER_PORT, ETCD_PORT, BOOKIE_PORT = 24500, 24502, 24510
STORES = {"zookeeper": f"zk:127.0.0.1:{ZOOKEEPER_PORT}", "etcd": f"etcd:http://127.0.0.1:{ETCD_PORT}"}
BOOKIES_URI = f"zk+hierarchical://127.0.0.1:{ZOOKEEPER_PORT}/ledgers"

T = TypeVar("T")


def until(condition: Callable[[], T]) -> T:
    """Polls until `condition` returns a true value."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not (value := condition()):
        assert time.monotonic() < deadline, "timed out"
        time.sleep(0.05)
    return value


@contextmanager
def servers(script: str, *arguments: object, lines: int) -> Iterator[list[str]]:
    """Runs a script that keeps servers alive until its input ends, and yields its first lines of output."""
    command = [str(ROOT / script), *map(str, arguments)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout
        output = [process.stdout.readline() for _ in range(lines)]
        assert all(output), f"{script} failed"
        yield output


@contextmanager
def bookies(directory: Path, count: int) -> Iterator[list[int]]:
    """Runs ZooKeeper and bookies, and yields the bookies' process IDs."""
    arguments = "--stdin", directory, ZOOKEEPER_PORT, BOOKIE_PORT, count
    with servers("scripts/local-cluster", *arguments, lines=count + 2) as output:
        yield [int(line.split()[1]) for line in output[1:-1]]


@contextmanager
def etcd(directory: Path, port: int) -> Iterator[None]:
    """Runs one etcd server."""
    with servers("crates/metadata/tests/engines/etcd", directory, "e0", port, port + 1, lines=1):
        health = ["etcdctl", f"--endpoints=127.0.0.1:{port}", "endpoint", "health"]
        until(lambda: subprocess.run(health, capture_output=True, check=False).returncode == 0)
        yield


def cluster_settings(url: str, copies: int = 1) -> dict[str, object]:
    """Returns the settings of a broker with metadata at `url` and ledgers on the bookies."""
    quorums = {f"managedLedgerDefault{key}": copies for key in ("EnsembleSize", "WriteQuorum", "AckQuorum")}
    return {"metadataStoreUrl": url, "bookkeeperMetadataServiceUri": BOOKIES_URI, **quorums}


class Broker:
    """One broker process. Entering the context waits until it serves, and leaving it kills it."""

    def __init__(self, log: Path, arguments: list[object], settings: dict[str, object], binary: str = BINARY) -> None:
        settings = {"brokerServicePort": 0, "webServicePort": 0, **settings}
        command = [binary, *map(str, arguments), "--log-format=json"]
        command += [f"--set={key}={value}" for key, value in settings.items()]
        self.log = log
        with log.open("w") as file:
            self.process = subprocess.Popen(command, stderr=file)

    def __enter__(self) -> Self:
        try:
            serving = self.event('"web_port"')
        except BaseException:
            self.stop(signal.SIGKILL)
            raise
        self.address, self.name = f"127.0.0.1:{serving['port']}", f"127.0.0.1:{serving['web_port']}"
        return self

    def __exit__(self, *_: object) -> None:
        self.stop(signal.SIGKILL)

    def event(self, text: str) -> Any:
        """Waits for the first log event that contains `text`."""

        def find() -> str:
            log = self.log.read_text()
            assert self.process.poll() is None, self.log.read_text()
            return next((line for line in log.split("\n")[:-1] if text in line), "")

        return json.loads(until(find))

    def refusal(self, exit_code: int = 3) -> str:
        """Waits for startup to fail and returns the log."""
        try:
            until(lambda: self.process.poll() is not None or '"web_port"' in self.log.read_text())
            assert self.process.poll() == exit_code, self.log.read_text()
        finally:
            self.stop(signal.SIGKILL)
        return self.log.read_text()

    def stop(self, how: signal.Signals = signal.SIGTERM) -> int:
        self.process.send_signal(how)
        return self.process.wait(TIMEOUT_SECONDS)

    def admin(self, method: str, path: str, body: Any = None) -> Any:
        response = requests.request(method, f"http://{self.name}/admin/v2/{path}", json=body, timeout=TIMEOUT_SECONDS)
        assert response.ok, f"{method} {path}: {response.status_code} {response.text}"
        return response.json() if response.text else None

    def bundles(self) -> list[str]:
        """Returns the bundles of the default namespace that this broker owns."""
        owned = self.admin("GET", f"brokers/standalone/{self.name}/ownedNamespaces")
        return [bundle for bundle in owned if bundle.startswith("public/default/")]
