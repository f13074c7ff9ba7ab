"""A rolling upgrade from PLERION_OLD_BIN on real bookies under load."""

import os

import dataset
from processes import bookies


def test_rolling_upgrade_loses_nothing(cluster, tmp_path):
    with bookies(tmp_path / "bookies", 2):
        for number in range(3):
            cluster.start(number, os.environ["PLERION_OLD_BIN"])
        dataset.write(cluster.brokers[0])
        cluster.start_traffic()
        for number in range(3):
            assert cluster.brokers[number].stop() == 0
            cluster.start(number)
            # While versions are mixed, this moves bundles from old to new brokers and back.
            cluster.gather_at(number)
            cluster.gather_at((number + 1) % 3)
            dataset.verify(cluster.brokers[number])
        cluster.assert_nothing_lost()
