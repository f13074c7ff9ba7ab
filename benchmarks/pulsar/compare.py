#!/usr/bin/env python3
"""Runs Plerion and Apache Pulsar in turn under the same load, and prints the table of docs/performance.md.

Needs Linux, Java 17, Maven and about 20 GB of free disk space below target/.
"""

import argparse
import json
import os
import platform
import re
import statistics
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import servers

Results = dict[str, Any]


@dataclass(frozen=True)
class Row:
    """A row of the table: a load's throughput, or a percentile of one of its latencies."""

    title: str
    load: str
    latency: tuple[str, str] | None = None

    def value(self, results: Results) -> float:
        report = results[self.load]
        if self.latency:
            return float(report["latency_ms"][self.latency[0]][self.latency[1]])
        return float(report["figures"]["messages_per_second"])


ROWS = [
    Row("Durable publish, unbatched (msg/s)", "unbatched"),
    Row("Durable publish, batches of 100 (msg/s)", "batched"),
    Row("Publish p99, backlog retained (ms)", "retained", ("publish", "p99")),
    Row("Publish p99.9, backlog retained (ms)", "retained", ("publish", "p999")),
    Row("End-to-end p50 at 2,000 msg/s (ms)", "e2e", ("end_to_end", "p50")),
    Row("Backlog drain (msg/s)", "drain"),
]


def bench(binary: Path, arguments: list[str]) -> Any:
    print("bench", *arguments, file=sys.stderr)
    return json.loads(subprocess.check_output([str(binary), "bench", *arguments, "--json"]))


def measure(binary: Path, seconds: int) -> Results:
    """Applies every load to the running server. The first one also warms up the JVM."""
    timed, topic = f"--seconds {seconds}", "--topic persistent://public/default/"
    loads = {
        "unbatched": f"publish {timed} --warmup {2 * seconds} {topic}unbatched",
        "e2e": f"e2e {timed} --rate 2000 {topic}e2e",
        "retained": f"publish {timed} --keep backlog {topic}retained",
        "drain": f"consume --subscription backlog --messages {20_000 * seconds} {topic}retained",
        "batched": f"publish {timed} --batch 100 --outstanding 512 {topic}batched",
    }
    return {name: bench(binary, [*load.split(), f"127.0.0.1:{servers.BROKER_PORT}"]) for name, load in loads.items()}


def summary(values: list[float]) -> str:
    """Formats the median and the range."""
    digits = 0 if min(values) >= 100 else 2
    return f"{statistics.median(values):,.{digits}f} ({min(values):,.{digits}f}–{max(values):,.{digits}f})"


def hardware() -> str:
    model = re.search(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text())
    memory = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / 2**30
    file_system = subprocess.check_output(["df", "--output=fstype", str(servers.BUILD)], text=True).split()[-1]
    return f"{os.cpu_count()} cores ({model[1] if model else platform.machine()}), {memory:.0f} GiB, {file_system}"


def print_table(ours: list[Results], theirs: list[Results], journal: list[Results], peer: str) -> None:
    print(f"| 1 KiB messages | Plerion | {peer} | Plerion's advantage |\n|---|---|---|---|")
    for row in ROWS:
        own, other = [row.value(results) for results in ours], [row.value(results) for results in theirs]
        ratio = statistics.median(own) / statistics.median(other)
        print(f"| {row.title} | {summary(own)} | {summary(other)} | {1 / ratio if row.latency else ratio:.2f} × |")
    print(f"| Journal alone (entries/s) | {summary([run['figures']['entries_per_second'] for run in journal])} | | |")
    print(f"| Journal alone, p99.9 (ms) | {summary([run['latency_ms']['append']['p999'] for run in journal])} | | |")
    print(f"\nMedian and range of {len(ours)} rounds on {hardware()}.")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=int, default=5, help="measured seconds of each load")
    parser.add_argument("--baseline", type=Path, help="compare with this Plerion binary instead of Pulsar")
    args = parser.parse_args()
    if "PLERION_BIN" not in os.environ:
        subprocess.run(["cargo", "build", "--release", "--package", "plerion"], cwd=servers.ROOT, check=True)
    binary = Path(os.environ.get("PLERION_BIN", servers.ROOT / "target/release/plerion")).resolve()
    servers.BUILD.mkdir(parents=True, exist_ok=True)
    ours, theirs, journal = [], [], []
    for _ in range(args.rounds):
        journal.append(bench(binary, ["journal", str(servers.BUILD), "--seconds", str(args.seconds)]))
        with servers.plerion(binary):
            ours.append(measure(binary, args.seconds))
        with servers.plerion(args.baseline.resolve()) if args.baseline else servers.pulsar():
            theirs.append(measure(binary, args.seconds))
    print_table(ours, theirs, journal, "Baseline" if args.baseline else "Pulsar")


if __name__ == "__main__":
    main()
