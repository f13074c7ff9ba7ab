"""Starts the servers and handlers under test on free loopback ports, and measures them through /proc."""

import json
import os
import re
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

START_TIMEOUT_SECONDS = 120

Figures = dict[str, float]


@dataclass(frozen=True)
class Process:
    """A running process and the file that receives its output."""

    child: subprocess.Popen[bytes]
    log: Path

    def await_output(self, pattern: str) -> re.Match[str]:
        deadline = time.monotonic() + START_TIMEOUT_SECONDS
        while not (found := re.search(pattern, self.log.read_text())):
            if self.child.poll() is not None or time.monotonic() > deadline:
                raise RuntimeError(f"{self.child.args!r} failed to start:\n{self.log.read_text()[-2000:]}")
            time.sleep(0.002)
        return found

    def cpu_seconds(self) -> float:
        user, system = Path(f"/proc/{self.child.pid}/stat").read_text().rpartition(")")[2].split()[11:13]
        return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")

    def memory_mib(self, field: str = "VmRSS") -> float:
        return int(Path(f"/proc/{self.child.pid}/status").read_text().partition(f"{field}:")[2].split()[0]) / 1024


@contextmanager
def running(*command: str) -> Iterator[Process]:
    """Runs a command until the context ends with SIGKILL."""
    with tempfile.NamedTemporaryFile() as log, subprocess.Popen(command, stdout=log, stderr=log) as child:
        try:
            yield Process(child, Path(log.name))
        finally:
            child.kill()


def run_callers(server: Process, *command: str) -> Figures:
    """Runs a load generator and adds the server's CPU time to its report."""
    before = server.cpu_seconds()
    report = json.loads(subprocess.check_output(command))
    figures, latency = report["figures"], report["latency_ms"]["round_trip"]
    return {
        "per second": figures["requests_per_second"],
        "p50 µs": latency["p50"] * 1e3,
        "p99 µs": latency["p99"] * 1e3,
        "server CPU µs": (server.cpu_seconds() - before) * 1e6 / figures["requests"],
        "refused": figures.get("refused", 0),
    }


@dataclass(frozen=True)
class Bus:
    """A Plerion server."""

    binary: str
    process: Process
    address: str

    def bench(self, *options: str) -> list[str]:
        return [self.binary, "bench", "bus", self.address, "--json", *options]

    @contextmanager
    def handler(self, *options: str) -> Iterator[None]:
        with running(*self.bench("--role=handler", *options)) as handler:
            handler.await_output("ready")
            yield

    def call(self, *options: str) -> Figures:
        return run_callers(self.process, *self.bench("--role=caller", *options))

    def call_for(self, seconds: int, *options: str) -> Figures:
        return self.call(f"--seconds={seconds}", "--warmup=0", *options)


@contextmanager
def broker(binary: str, *settings: str, data: str | None = None) -> Iterator[Process]:
    free_ports = ("brokerServicePort=0", "webServicePort=0", "evento.server.bus.port=0")
    options = [f"--set={setting}" for setting in (*free_ports, *settings)]
    with (
        tempfile.TemporaryDirectory() as scratch,
        running(binary, "standalone", "--log-format=json", f"--data={data or scratch}", *options) as process,
    ):
        process.await_output('"web_port"')
        yield process


@contextmanager
def bus(binary: str, *settings: str, data: str | None = None) -> Iterator[Bus]:
    with broker(binary, *settings, data=data) as process:
        port = process.await_output(r'"bus_started".*?"port":(\d+)')[1]
        yield Bus(binary, process, f"127.0.0.1:{port}")


@contextmanager
def nats(server: str, client: str) -> Iterator[tuple[Process, str]]:
    """Runs a NATS server with one handler."""
    with running(server, "--addr=127.0.0.1", "--port=-1") as process:
        address = process.await_output(r"client connections on (\S+)")[1]
        with running(client, address) as handler:
            handler.await_output("ready")
            yield process, address
