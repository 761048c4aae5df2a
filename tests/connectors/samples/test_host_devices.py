"""Each byte that a machine reads, writes, sends or receives is counted once."""

from __future__ import annotations

from collections import namedtuple
from pathlib import Path

import psutil
import pytest

from streamweave_lab.connectors import HostMetrics
from streamweave_lab.connectors.samples import hostmetrics
from streamweave_lab.connectors.samples.hostmetrics import real_disks, real_interfaces

Disk = namedtuple("Disk", "read_bytes write_bytes")


def made(folder: Path, *entries: str) -> Path:
    for entry in entries:
        (folder / entry).mkdir(parents=True)
    return folder


@pytest.fixture
def block(tmp_path: Path) -> Path:
    """A RAID array of two disks, with an encrypted volume on it."""
    disks = ("sda/device", "sdb/device", "nvme0n1/device", "cciss!c0d0/device", "nbd0", "loop0", "zram0")
    return made(tmp_path, *disks, "md0/slaves/sda1", "md0/slaves/sdb1", "dm-0/slaves/md0")


def test_volumes_arrays_partitions_and_loop_devices_lie_on_disks_that_count(block: Path) -> None:
    names = [
        "sda",
        "sda1",
        "sdb",
        "sdb1",
        "nvme0n1",
        "nvme0n1p1",
        "cciss/c0d0",
        "nbd0",
        "md0",
        "dm-0",
        "loop0",
        "zram0",
    ]
    assert real_disks(names, block) == ["sda", "sdb", "nvme0n1", "cciss/c0d0", "nbd0"]


def test_where_the_system_says_nothing_about_disks_all_count(tmp_path: Path) -> None:
    assert real_disks(["disk0", "disk1"], tmp_path) == ["disk0", "disk1"]


def test_bonds_bridges_vlans_and_tunnels_pass_their_bytes_on_to_cards(tmp_path: Path) -> None:
    net = made(tmp_path, "eth0/device", "eth1/device", "bond0/bonding", "br0/bridge", "eth0.7/lower_eth0", "lo", "tun0")
    names = ["lo", "eth0", "eth1", "bond0", "br0", "eth0.7", "tun0"]
    assert real_interfaces(names, net) == ["eth0", "eth1"]


def test_in_a_container_the_virtual_cable_counts(tmp_path: Path) -> None:
    assert real_interfaces(["lo", "eth0"], made(tmp_path, "lo", "eth0")) == ["eth0"]


def test_outside_linux_all_interfaces_count_but_the_one_that_leads_nowhere(tmp_path: Path) -> None:
    assert real_interfaces(["lo0", "en0"], tmp_path) == ["en0"]


def test_a_reading_adds_up_real_disks_also_when_one_comes_or_goes(
    polled, block: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    counts = [
        {"sda": Disk(100, 0), "md0": Disk(100, 0), "sdb": Disk(7_000, 0)},
        {"sda": Disk(150, 10), "md0": Disk(150, 10), "nvme0n1": Disk(9_000, 9_000)},
    ]
    monkeypatch.setattr(psutil, "disk_io_counters", lambda perdisk: counts.pop(0))
    monkeypatch.setattr(hostmetrics, "real_disks", lambda names: real_disks(names, block))
    node = polled(HostMetrics("host", every=2.0)).node
    node.clock.move_to(2.0)
    [reading] = node.poll(1)
    assert (reading.disk_read, reading.disk_written) == (25.0, 5.0)
