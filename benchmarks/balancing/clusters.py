"""Starts the clusters that the balancing benchmarks measure, on loopback and in temporary directories."""

import contextlib
import os
import subprocess
import tempfile
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import requests

ROOT = Path(__file__).resolve().parents[2]
BINARY = os.environ.get("PLERION_BIN", str(ROOT / "target/release/plerion"))
START_TIMEOUT_SECONDS = 120

Settings = Mapping[str, object]


@dataclass(frozen=True)
class Endpoint:
    """The addresses of one broker."""

    service_url: str
    web_url: str

    def admin(self, path: str, method: str = "GET", body: Any = None) -> Any:
        response = requests.request(method, f"{self.web_url}/admin/v2/{path}", json=body, timeout=90)
        response.raise_for_status()
        return response.json() if response.content else None

    def await_brokers(self, count: int) -> None:
        deadline = time.monotonic() + START_TIMEOUT_SECONDS
        while time.monotonic() < deadline:
            with contextlib.suppress(requests.RequestException):
                if len(self.admin("brokers")) == count:
                    return
            time.sleep(0.2)
        raise TimeoutError(f"{self.web_url} does not list {count} brokers")


class Deployment(contextlib.ExitStack):
    """Owns a temporary directory, the 40 ports from `port` on, and the processes started in them."""

    def __init__(self, port: int) -> None:
        super().__init__()
        self.port = port
        self.directory = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="plerion-benchmark-")))
        self.metadata_url = f"zk:127.0.0.1:{port + 20}"
        self.processes: list[subprocess.Popen[bytes]] = []

    def endpoint(self, number: int) -> Endpoint:
        return Endpoint(f"pulsar://127.0.0.1:{self.port + number}", f"http://127.0.0.1:{self.port + 10 + number}")

    def launch(self, command: list[str], settings: Settings) -> None:
        number = len(self.processes)
        ports = {"brokerServicePort": self.port + number, "webServicePort": self.port + 10 + number}
        options = [f"--set={key}={value}" for key, value in {**ports, **settings}.items()]
        environment = {"PLERION_LOG": "warn", **os.environ}
        process = self.enter_context(subprocess.Popen([BINARY, *command, *options], env=environment))
        self.callback(process.kill)
        self.processes.append(process)

    def start_stores(self) -> None:
        """Starts ZooKeeper and two bookies, which stop when their standard input closes."""
        script, ports = ROOT / "scripts/local-cluster", [str(self.port + 20), str(self.port + 30)]
        command = [str(script), "--stdin", str(self.directory), *ports, "2"]
        stores = self.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        if stores.stdout is None or b"ready\n" not in stores.stdout:
            raise RuntimeError("ZooKeeper and the bookies failed to start")
        initialize = ["initialize-cluster-metadata", "--cluster=benchmark", f"--metadata-store={self.metadata_url}"]
        subprocess.run([BINARY, *initialize], check=True, stdout=subprocess.DEVNULL)

    def add_broker(self, settings: Settings) -> None:
        self.launch(["broker"], {"clusterName": "benchmark", "metadataStoreUrl": self.metadata_url, **settings})
        self.endpoint(len(self.processes) - 1).await_brokers(len(self.processes))


@contextlib.contextmanager
def standalone(port: int, settings: Settings) -> Iterator[Deployment]:
    """Runs `plerion standalone --brokers 3`."""
    with Deployment(port) as deployment:
        deployment.launch(["standalone", "--brokers=3", f"--data={deployment.directory}"], settings)
        deployment.endpoint(0).await_brokers(3)
        yield deployment
