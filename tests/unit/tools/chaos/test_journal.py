"""The journal as a file that may be torn, and long."""

import pytest

from kubette.cluster import fault_journal
from kubette.machines import layout


@pytest.fixture
def cluster_dir(tmp_path):
    made = layout.Layout(tmp_path)
    fault_journal.folder(made).mkdir()
    return made


def test_a_torn_line_is_passed_over_and_nothing_is_in_force_without_power(cluster_dir):
    fault_journal.append(cluster_dir, {"id": 1, "event": "hit"})
    with fault_journal.path(cluster_dir).open("ab") as file:
        file.write(b'{"id": 1, "ev\xff')
    assert fault_journal.read(cluster_dir) == [{"id": 1, "event": "hit"}]
    assert fault_journal.in_force(cluster_dir) == []


def test_a_long_journal_keeps_its_newest_lines(cluster_dir, monkeypatch):
    monkeypatch.setattr(fault_journal, "BYTES_MAX", 1000)
    for number in range(100):
        fault_journal.shorten(cluster_dir)
        fault_journal.append(cluster_dir, {"id": number, "event": "hit"})
    kept = [record["id"] for record in fault_journal.read(cluster_dir)]
    assert 15 < len(kept) < 40
    assert kept == list(range(kept[0], 100))
