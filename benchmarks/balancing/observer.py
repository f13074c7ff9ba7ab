"""Measures balance from outside, by lookups and the offered load, so it works on any Pulsar-compatible cluster."""

import statistics
import time
from collections.abc import Mapping

import requests
from clusters import Endpoint
from requests.adapters import HTTPAdapter, Retry
from traffic import Shape

BALANCED = 1.10
POLL_SECONDS = 2


class Observer:
    def __init__(self, endpoint: Endpoint, shape: Shape) -> None:
        self.endpoint, self.shape = endpoint, shape
        self.owners: dict[str, str] = {}
        self.session = requests.Session()
        retry = Retry(total=120, backoff_factor=0.1, backoff_max=1, status_forcelist=[500, 503])
        self.session.mount("http://", HTTPAdapter(max_retries=retry))

    def lookup(self, resource: str) -> requests.Response:
        response = self.session.get(f"{self.endpoint.web_url}/lookup/v2/topic/persistent/{resource}", timeout=10)
        response.raise_for_status()
        return response

    def owner(self, topic: str) -> str:
        return str(self.lookup(topic).json()["httpUrl"]).removeprefix("http://")

    def bundle(self, topic: str) -> str:
        return self.lookup(f"{topic}/bundle").text.strip('"')

    def bundle_count(self) -> int:
        return int(self.endpoint.admin(f"namespaces/{self.shape.namespace}/bundles")["numBundles"])

    def create_skew(self) -> None:
        """Creates the namespace and moves all of its topics to one broker."""
        namespace, target = f"namespaces/{self.shape.namespace}", min(self.endpoint.admin("brokers"))
        self.endpoint.admin(namespace, "PUT", {"bundles": {"numBundles": self.shape.bundles}})
        for topic in self.shape.weights():
            if self.owner(topic) != target:
                self.endpoint.admin(f"{namespace}/{self.bundle(topic)}/unload?destinationBroker={target}", "PUT")
            self.owners[topic] = self.owner(topic)

    def imbalance(self, weights: Mapping[str, float], brokers: int) -> float:
        loads = dict.fromkeys(self.owners.values(), 0.0)
        for topic, owner in self.owners.items():
            loads[owner] += weights[topic]
        # More owners than live brokers means that a dead one still has topics, which counts as the worst case.
        return max(loads.values()) * brokers / sum(loads.values()) if len(loads) <= brokers else float(brokers)

    def watch(self, weights: Mapping[str, float], brokers: int, seconds: int) -> dict[str, object]:
        """Polls the owners for `seconds`. `balanced_s` is the time from which the cluster stayed balanced."""
        start, bundles, elapsed = time.monotonic(), self.bundle_count(), 0
        moves: list[int] = []
        arrivals: set[tuple[str, str]] = set()
        ratios: dict[int, float] = {}
        balanced_since: int | None = None
        while elapsed < seconds:
            time.sleep(POLL_SECONDS)
            current = {topic: self.owner(topic) for topic in weights}
            elapsed = round(time.monotonic() - start)
            # A move in the middle of a poll shows in two consecutive polls.
            counted = arrivals
            arrivals = {(self.bundle(topic), owner) for topic, owner in current.items() - self.owners.items()}
            moves.extend(elapsed for _ in arrivals - counted)
            self.owners = current
            ratios[elapsed] = self.imbalance(weights, brokers)
            if ratios[elapsed] > BALANCED:
                balanced_since = None
            elif balanced_since is None:
                balanced_since = elapsed
        settled = [ratio for second, ratio in ratios.items() if second >= max(moves, default=0)]
        return {
            "seconds": elapsed,
            "first_move_s": moves[0] if moves else None,
            "last_move_s": moves[-1] if moves else None,
            "balanced_s": balanced_since,
            "max_over_mean": round(ratios[elapsed], 3),
            "mean": round(statistics.fmean(ratios.values()), 3),
            "mean_after_last_move": round(statistics.fmean(settled), 3),
            "moves": len(moves),
            "new_bundles": self.bundle_count() - bundles,
        }
