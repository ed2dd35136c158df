"""How init writes the journal's files, and what it takes from syslog."""

import os
import socket

from harness.processes.eventually import eventually_async
from kubette.init.output import journal, syslog
from kubette.init.output.journal_text import Filter
from kubette.init.output.kernel_log import KernelLog
from kubette.stdx import control_groups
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


def test_init_reports_a_kill_only_from_a_cgroup_that_has_run_out_of_memory(tmp_path):
    for name in ("controllers", "subtree_control", "procs"):
        (tmp_path / f"cgroup.{name}").write_text("memory")
    for group, kills in (("a/greedy.service", 1), ("a/modest.service", 0), ("pod/cri-containerd-1.scope", 2)):
        (tmp_path / group).mkdir(parents=True)
        (tmp_path / group / "memory.events").write_text(f"oom_kill {kills}\n")
    directory = str(tmp_path / "journal")
    log = KernelLog(journal.Journal(directory, SYSTEM_CLOCK, "node"), control_groups.Tree(tmp_path))
    for pid, unit in enumerate(("greedy.service", "modest.service", "cri-1.scope", "cri-2.scope")):
        log.report_if_out_of_memory(pid, "dd", unit)
    assert [record.message for record in journal.read(Filter(is_kernel_only=True), directory)] == [
        f"Memory cgroup out of memory: Killed process {pid} (dd) total-vm:0kB, anon-rss:0kB, file-rss:0kB"
        for pid in (0, 2)
    ]
