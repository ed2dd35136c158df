"""What a machine's kernel log keeps, and which of the host's records it gets."""

import pytest

from kubette.machines.kernel_log import host_kills, ring
from kubette.stdx import kmsg

CLUSTER = "/user.slice/kubette-a-7"


def kill(group: str, pid: int, limited: str = "") -> list[str]:
    return [
        f"dd{pid} invoked oom-killer: gfp_mask=0xcc0(GFP_KERNEL), order=0, oom_score_adj=999",
        "Tasks state (memory values in pages):",
        f"oom-kill:constraint=CONSTRAINT_MEMCG,oom_memcg={limited or group},task_memcg={group},task=dd,pid={pid},uid=0",
        killed(pid),
    ]


def killed(pid: int) -> str:
    return f"Memory cgroup out of memory: Killed process {pid} (dd) total-vm:9kB, anon-rss:8kB, file-rss:7kB"


def picked(texts: list[str], facility: int = kmsg.KERNEL) -> list[str]:
    kills = host_kills.KillFilter("/kubette-a-7/node01")
    found = []
    for number, text in enumerate(texts):
        found += kills.pick(kmsg.Record(facility, 3, number, number, text.encode()))
    return [record.text.decode() for record in found]


def test_a_machine_gets_its_own_kills_with_its_own_cgroups():
    others = (f"{CLUSTER}/node02/pod", f"{CLUSTER}/node011/pod", "/kubette-b-7/node01/pod", "/system.slice/a.service")
    texts = ["eth0: entered forwarding state", *kill(f"{CLUSTER}/node01/pod/app", 1)]
    for group in others:
        texts += kill(group, 2)
    texts += [killed(3), *kill(f"{CLUSTER}/node01", 4, limited="/user.slice")]
    first, _, summary, last = kill("/pod/app", 1)
    second_first, _, second_summary, second_last = kill("/", 4)
    assert picked(texts) == [first, summary, last, second_first, second_summary, second_last]


def test_the_kills_of_a_whole_cgroup_go_to_its_machine():
    def of_group(group: str, pid: int) -> list[str]:
        return [f"Tasks in {group} are going to be killed due to memory.oom.group set", killed(pid), killed(pid + 1)]

    texts = [*of_group(f"{CLUSTER}/node01/app", 1), *of_group(f"{CLUSTER}/node02/app", 5)]
    assert picked(texts) == of_group("/app", 1)


def test_a_program_on_the_host_cannot_report_a_kill():
    assert picked(kill(f"{CLUSTER}/node01/app", 1), kmsg.USER) == []


@pytest.mark.parametrize(
    ("written", "read"),
    [
        (b"plain\n", b"12,0,5,-;plain\n"),
        (b"<27>daemon: failed", b"27,0,5,-;daemon: failed\n"),
        (b"two\nlines \\ \xc3\xa9\n", b"12,0,5,-;two\\x0alines \\x5c \\xc3\\xa9\n"),
    ],
)
def test_a_written_line_becomes_one_record(written, read):
    records = ring.Ring()
    facility, level, text = ring.parse_write(written)
    records.append(facility, level, 5, text)
    assert records.read(0) == (read, len(read))
    assert kmsg.decode(read) == kmsg.Record(facility, level, 0, 5, text)


def test_the_oldest_records_make_room():
    records = ring.Ring()
    for number in range(1000):
        records.append(kmsg.USER, 4, number, b"x" * 1000)
    oldest, _ = records.read(0)
    assert 0 < records.end - records.start <= ring.BYTES_MAX
    assert 700 < kmsg.decode(oldest).sequence < 800
    assert records.read(records.end) is None
