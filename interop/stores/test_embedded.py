"""A standalone broker's data directory: upgrades, operator mistakes, backup and restore."""

import re
import shutil
import signal
import subprocess

import dataset
import pytest
from processes import BINARY, FIXTURES, Broker

HALVES = ["metadata", "ledgers"]


def standalone(data, *arguments, **settings):
    settings["evento.server.bus.enabled"] = "false"
    return Broker(data.with_suffix(".log"), ["standalone", "--data", data, *arguments], settings)


def publish(data, how=signal.SIGKILL):
    """Starts a broker, publishes to a new topic and stops. Returns the message's ledger."""
    with standalone(data) as broker:
        with dataset.connect(broker) as client:
            ledger = client.create_producer("new").send(b"new").ledger_id()
        broker.stop(how)
    return ledger


def verify(data, *arguments):
    with standalone(data, *arguments) as broker:
        dataset.verify(broker)


def files(directory):
    return {path: path.stat().st_mtime_ns for path in directory.rglob("*")}


@pytest.fixture
def data(tmp_path):
    shutil.unpack_archive(FIXTURES / "0.1.0-embedded-1-killed.tar.xz", tmp_path / "data")
    return tmp_path / "data"


@pytest.mark.parametrize("ending", ["stopped", "killed"])
@pytest.mark.parametrize("brokers", [1, 3])
def test_released_directory_opens_whole(tmp_path, brokers, ending):
    shutil.unpack_archive(FIXTURES / f"0.1.0-embedded-{brokers}-{ending}.tar.xz", tmp_path / "data")
    verify(tmp_path / "data", "--brokers", brokers)


@pytest.mark.parametrize("bound", [False, True])
@pytest.mark.parametrize(("half", "reason"), [("metadata", "is missing"), ("ledgers", "ledger store is empty")])
def test_missing_half_stops_startup_and_loses_nothing(data, tmp_path, half, reason, bound):
    if bound:
        publish(data)
    (data / half).rename(tmp_path / "volume")
    before = files(data / "ledgers")
    assert reason in standalone(data).refusal()
    (data / half).mkdir()
    assert reason in standalone(data).refusal(), "an empty mount point"
    assert files(data / "ledgers") == before
    (data / half).rmdir()
    (tmp_path / "volume").rename(data / half)
    verify(data)


def test_both_halves_missing_stops_startup_until_wiped(data):
    publish(data)
    for half in HALVES:
        shutil.rmtree(data / half)
    assert "--wipe-data" in standalone(data).refusal()
    with standalone(data, "--wipe-data") as broker:
        assert "acme" not in broker.admin("GET", "tenants")


def restore(backup, data, half):
    shutil.rmtree(data / half)
    shutil.copytree(backup / half, data / half)


def test_foreign_half_stops_startup(data, tmp_path):
    publish(data)
    publish(tmp_path / "other")
    restore(tmp_path / "other", data, "ledgers")
    assert "belongs to cluster" in standalone(data).refusal()


@pytest.mark.parametrize(("halves", "reason"), [(HALVES, "metadata is older"), (HALVES[::-1], "store is older")])
def test_backup_restores_only_as_a_whole(data, tmp_path, halves, reason):
    publish(data, signal.SIGTERM)
    backup = shutil.copytree(data, tmp_path / "backup")
    subprocess.run([BINARY, "storage", "verify", backup], check=True)
    publish(data)
    restore(backup, data, halves[0])
    assert reason in standalone(data).refusal()
    restore(backup, data, halves[1])
    verify(data)


def test_ledgers_newer_than_accepted_metadata_are_collected_only_when_allowed(data, tmp_path):
    verify(data)
    backup = shutil.copytree(data, tmp_path / "backup")
    orphan = publish(data)
    restore(backup, data, "metadata")
    generation = re.search(r"acceptOlderMetadata=(\d+)", standalone(data).refusal())[1]

    def orphan_state():
        listing = subprocess.check_output([BINARY, "storage", "ls", data], text=True)
        return next((line.split()[2] for line in listing.splitlines() if line.split()[0] == str(orphan)), "deleted")

    no_grace = {"orphanLedgerGracePeriodSeconds": 0}
    for settings, event, state in [
        ({"acceptOlderMetadata": generation}, f'"ledger":{orphan},', "open"),
        ({**no_grace, "orphanLedgerCollectionEnabled": "false"}, "orphan_collection_disabled", "open"),
        ({**no_grace, "orphanLedgerCollectionDryRun": "true"}, '"dry_run":true', "open"),
        (no_grace, "orphan_ledgers_deleted", "deleted"),
    ]:
        with (
            standalone(data, autoSkipNonRecoverableData="true", **settings) as broker,
            dataset.connect(broker) as client,
        ):
            broker.event(event)
            assert dataset.read(client, dataset.TOPIC + "queue") == dataset.MESSAGES
        assert orphan_state() == state, settings
