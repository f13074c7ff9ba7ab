"""Clients at work while brokers die, stand still, are cut off, and end.

    faults.py [--store zookeeper|etcd] [--bookies 3] [--bundles 1000] [--port 26000] [--slow 1] [SCENARIO…]

Starts a metadata store, bookies and three `plerion broker` (PLERION_BIN, default target/release/plerion), each a process of
its own. A scenario fails if a message with a receipt is lost or out of order, if a client is given an error, if in the end a
bundle has no owner or several, or if something takes longer than it may. Needs Java 17, Maven, and etcd for --store etcd.
"""

import argparse
import os
import signal
import sys
import tempfile
import time

import balancing
import crashes
import partitions
import tables
from cluster import Engines

SCENARIOS = [
    *(crashes.killed, crashes.stopped, crashes.planned, crashes.mixed),
    *(partitions.storeless, partitions.strangers, partitions.bookless, partitions.away),
    tables.switched,
    *(balancing.leader_killed, balancing.leader_paused, balancing.managers),
]


def main():
    named = {scenario.__name__: scenario for scenario in SCENARIOS}
    listing = "\n".join(f"  {name:14} {run.__doc__.splitlines()[0]}" for name, run in named.items())
    options = argparse.ArgumentParser(
        description=__doc__, epilog=f"scenarios:\n{listing}", formatter_class=argparse.RawDescriptionHelpFormatter
    )
    options.add_argument("--store", choices=["zookeeper", "etcd"], default="zookeeper")
    for name, default in {"bookies": 3, "bundles": 1000, "port": 26000, "minutes": 5}.items():
        options.add_argument(f"--{name}", type=int, default=default)
    options.add_argument("--slow", type=float, default=1, help="how many times as long everything may take on this machine")
    options.add_argument("--keep", metavar="DIR", help="where logs and data are left; otherwise they are deleted")
    options.add_argument("scenario", nargs="*", help="all unless given")
    options = options.parse_args()
    if unknown := set(options.scenario) - set(named):
        sys.exit(f"no such scenario: {', '.join(unknown)}")

    # Whoever ends this by a signal wants everything ended that it has started.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    with tempfile.TemporaryDirectory() as directory:
        if options.keep:
            os.makedirs(options.keep, exist_ok=True)
        engines = Engines(options.keep or directory, options.port, options.store, options.bookies, options.slow)
        try:
            failed = 0
            for name in options.scenario or named:
                began = time.monotonic()
                faults, figures = named[name](engines, options)
                failed += bool(faults)
                verdict = "FAILED" if faults else "passed"
                print(f"{name}: {verdict} in {time.monotonic() - began:.0f} s; {'; '.join(figures)}", flush=True)
                if faults:
                    print(f"{name}: {faults}", flush=True)
            return int(failed > 0)
        finally:
            engines.stop()


if __name__ == "__main__":
    sys.exit(main())
