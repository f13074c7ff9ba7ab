"""The cost of balancing: publish throughput, balancer CPU and report traffic with 1,000 bundles."""

import json
import statistics
import subprocess
import time
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

import requests
from clusters import BINARY, Deployment, standalone

OFF = "off"
MANAGERS = [OFF, "simple", "modular", "extensible", "plerion"]
BUNDLES = 1000
# Enough that 98 % of the bundles have a topic.
TOPICS = 4000


def publish(deployment: Deployment, seconds: int) -> float:
    options = ["--topic=persistent://public/wide/t", f"--topics={TOPICS}", f"--seconds={seconds}", "--size=128"]
    command = [BINARY, "bench", "publish", f"127.0.0.1:{deployment.port}", "--json", *options]
    return float(json.loads(subprocess.check_output(command))["figures"]["messages_per_second"])


def counters(deployment: Deployment) -> Counter[str]:
    """Returns the bytes that all brokers have reported, and the CPU nanoseconds of the threads that balance."""
    totals: Counter[str] = Counter()
    for number in range(3):
        for line in requests.get(f"{deployment.endpoint(number).web_url}/metrics", timeout=60).text.splitlines():
            if line.startswith(("plerion_lb_report_bytes_total ", "plerion_lb_sample_bytes_total ")):
                totals[line.split("_")[2]] += int(line.split()[1])
    for thread in Path(f"/proc/{deployment.processes[0].pid}/task").iterdir():
        nanoseconds = int((thread / "schedstat").read_text().split()[0])
        if (thread / "comm").read_text().startswith(("ownership", "balance")):
            totals["balancer_cpu"] += nanoseconds
    return totals


def measure(port: int, manager: str, seconds: int) -> dict[str, float]:
    # Every run starts from noop's placement. Plans are computed but not executed, so the placement stays the same.
    settings = {
        "loadManagerClassName": "noop",
        "loadBalancerEnabled": str(manager != OFF).lower(),
        "loadBalancerSheddingEnabled": "false",
        "loadBalancerAutoBundleSplitEnabled": "false",
    }
    with standalone(port, settings) as deployment:
        deployment.endpoint(0).admin("namespaces/public/wide", "PUT", {"bundles": {"numBundles": BUNDLES}})
        publish(deployment, 1)
        if manager != OFF:
            deployment.endpoint(0).admin(f"brokers/configuration/loadManagerClassName/{manager}", "POST")
        before, start = counters(deployment), time.monotonic()
        rate = publish(deployment, seconds)
        used, elapsed = counters(deployment) - before, time.monotonic() - start
    return {
        "messages_per_s": rate,
        "report_bytes_per_s": used["report"] / elapsed,
        "sample_bytes_per_s": used["sample"] / elapsed,
        "balancer_percent_of_core": used["balancer_cpu"] / elapsed / 1e7,
    }


def compare(port: int, seconds: int, rounds: int) -> Iterator[dict[str, object]]:
    """Yields each manager's medians. The rounds are interleaved, and each ratio compares runs of one round."""
    results = [{manager: measure(port, manager, seconds) for manager in MANAGERS} for _ in range(rounds)]
    for manager in MANAGERS:
        runs = [result[manager] for result in results]
        medians = {name: round(statistics.median(run[name] for run in runs), 2) for name in runs[0]}
        ratios = [round(result[manager]["messages_per_s"] / result[OFF]["messages_per_s"], 3) for result in results]
        yield {"manager": manager, **medians, "ratios_to_off": ratios}
