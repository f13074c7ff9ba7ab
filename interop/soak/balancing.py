"""Load balancing while its leader dies or pauses, and while the load manager is switched."""

# The soak harness has no type annotations.
# mypy: allow-untyped-calls

import argparse
import collections
import re
import signal
import time
from collections.abc import Callable

import requests
from cluster import Broker, Cluster, Engines
from work import SESSION, at_work, judge

# With this link speed the soak's small messages are worth balancing.
SETTINGS = {
    "loadManagerClassName": "plerion",
    "loadBalancerMaxConcurrentMoves": "1",
    "loadBalancerSheddingEnabled": "false",
    "loadBalancerAutoBundleSplitEnabled": "false",
    "loadBalancerCPUResourceWeight": "0",
    "loadBalancerOverrideBrokerNicSpeedGbps": "0.0005",
}
BUNDLES = 16
Verdict = tuple[dict[str, object], list[str]]


def moved(broker: Broker) -> list[str]:
    """Returns the bundles that a broker has logged moving as the leader."""
    return re.findall(r'event="bundle_moved" bundle="([^"]+)"', broker.log.read_text())


def configure(broker: Broker, key: str, value: str) -> None:
    requests.post(f"{broker.web}/admin/v2/brokers/configuration/{key}/{value}", timeout=30).raise_for_status()


def wait_for(what: str, condition: Callable[[], object], interval: float = 0.2) -> None:
    deadline = time.monotonic() + 120
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError(what)
        time.sleep(interval)


def interrupt(engines: Engines, root: str, interruption: signal.Signals) -> Verdict:
    cluster = Cluster(engines, root, bundles=BUNDLES)
    for broker in cluster.brokers:
        broker.settings |= SETTINGS
    with cluster:
        name = cluster.brokers[0].get("brokers/leaderBroker")["brokerId"]
        leader, source, destination = sorted(cluster.brokers, key=lambda broker: broker.name != name)
        cluster.cordon([leader, destination])
        with at_work(cluster, rate=20, through=[source, destination]) as traffic:
            cluster.uncordon([destination])
            configure(leader, "loadBalancerSheddingEnabled", "true")
            wait_for("the first move", lambda: moved(leader), interval=0.001)
            leader.signal(interruption)
            before = len(moved(leader))
            wait_for("a move by the next leader", lambda: moved(source) + moved(destination), interval=0.001)
            leader.signal(signal.SIGCONT)
            wait_for("balance", lambda: len(destination.owned()) >= BUNDLES // 2)
            time.sleep(2 * SESSION)
            faults, figures = judge(cluster, traffic)
        moves = collections.Counter(bundle for broker in cluster.brokers for bundle in moved(broker))
        if repeated := [bundle for bundle, count in moves.items() if count > 1]:
            faults["bundles moved twice"] = repeated
        # One order may have been in flight.
        if len(moved(leader)) > before + 1 or len(destination.owned()) != BUNDLES // 2:
            faults["surplus moves"] = dict(moves)
        return faults, [f"interrupted after move {before} of {BUNDLES // 2}", *figures]


def leader_killed(engines: Engines, _options: argparse.Namespace) -> Verdict:
    """The leader is killed after the first move of a plan."""
    return interrupt(engines, "leader-killed", signal.SIGKILL)


def leader_paused(engines: Engines, _options: argparse.Namespace) -> Verdict:
    """The leader is paused after the first move of a plan, and resumes while its successor is moving bundles."""
    return interrupt(engines, "leader-paused", signal.SIGSTOP)


def switch(cluster: Cluster, manager: str) -> float:
    """Sets the load manager and returns the seconds until every broker runs it."""

    def selections(broker: Broker) -> int:
        return len(re.findall("load_manager_selected", broker.log.read_text()))

    before, began = {broker: selections(broker) for broker in cluster.brokers}, time.monotonic()
    configure(cluster.brokers[0], "loadManagerClassName", manager)
    wait_for(manager, lambda: all(selections(broker) > count for broker, count in before.items()), interval=0.05)
    return time.monotonic() - began


def managers(engines: Engines, _options: argparse.Namespace) -> Verdict:
    """An evenly loaded cluster switches through every load manager and a wrong name, at 2,000 messages a second."""
    with Cluster(engines, "managers", bundles=24) as cluster, at_work(cluster, rate=84) as traffic:
        owners, delays = cluster.owners(), []
        for manager in ["simple", "modular", "extensible", "plerion", "com.example.Missing"]:
            delays.append(switch(cluster, manager))
            time.sleep(12)
        faults, figures = judge(cluster, traffic, ("every broker followed within", max(delays), 5))
        if cluster.owners() != owners:
            faults["owners changed"] = [moved(broker) for broker in cluster.brokers]
        return faults, figures
