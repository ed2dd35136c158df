"""How init writes the journal's files, and what it takes from syslog."""

import os
import socket

from harness.processes.eventually import eventually_async
from kubette.init.output import journal, syslog
from kubette.init.output.journal_text import Filter
from kubette.stdx.clock import SYSTEM_CLOCK


def test_the_oldest_files_make_room_and_a_torn_line_spoils_no_other(tmp_path, monkeypatch):
    monkeypatch.setattr(journal, "FILE_BYTES_MAX", 100_000)
    monkeypatch.setattr(journal, "FILES_MAX", 3)
    (tmp_path / "system.jsonl").write_text('["torn')
    writer = journal.Journal(str(tmp_path), SYSTEM_CLOCK, "node")

    def last(count):
        return "".join(record.message[0] for record in journal.tail(Filter(), count, str(tmp_path)))

    writer.manager(6, "first")
    assert last(9) == "f"
    for digit in "123456789":
        writer.manager(6, digit * 40_000)
    assert sorted(os.listdir(tmp_path)) == ["system.jsonl", "system@00000003.jsonl", "system@00000004.jsonl"]
    assert (last(9), last(2), last(0)) == ("56789", "89", "")


async def test_each_part_of_a_syslog_header_is_optional(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(syslog, "PATH", "log")
    syslog.listen(journal.Journal("var/journal", SYSTEM_CLOCK, "node"))
    assert os.stat("log").st_mode & 0o777 == 0o666
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as client:
        client.sendto(b"<131>Jan  2 03:04:05 haproxy[7]: is down\n", "log")
        client.sendto(b"plain text", "log")
    records = await eventually_async(lambda: list(journal.read(Filter(), "var/journal")), lambda all_: len(all_) == 2)
    assert [(one.identifier, one.pid, one.priority, one.message) for one in records] == [
        ("haproxy", os.getpid(), 3, "is down"),
        ("syslog", os.getpid(), 6, "plain text"),
    ]
