"""Pure: picks one machine's out-of-memory kills from the host's kernel log (Linux's mm/oom_kill.c).

The kernel reports a kill in this order, and only the summary names a cgroup:

    dd invoked oom-killer: gfp_mask=…
    … statistics, and a table of processes …
    oom-kill:constraint=…,oom_memcg=/kubette-a-7/node01/pod,task_memcg=/kubette-a-7/node01/pod/app,task=dd,pid=9,uid=0
    Memory cgroup out of memory: Killed process 9 (dd) total-vm:…
    Tasks in /kubette-a-7/node01/pod/app are going to be killed due to memory.oom.group set
    Memory cgroup out of memory: Killed process 8 (sh) total-vm:…

The statistics are left out, because they may list the host's processes. The process IDs stay the host's.
The kernel prints at most ten summaries in five seconds. A further kill cannot be told from another machine's, and is
left out too.
"""

import re

from kubette.stdx import kmsg

_BEGINNING = b" invoked oom-killer: "
_SUMMARY = re.compile(rb"oom-kill:.*,task_memcg=(.*),task=.*,pid=(\d+),uid=")
_WHOLE_GROUP = re.compile(rb"Tasks in (.*) are going to be killed ")
_KILL = re.compile(rb"[^:]*: Killed process (\d+) ")
_LIMITED_GROUP = re.compile(rb"(?<=,oom_memcg=).*(?=,task_memcg=)")
# The kills of a whole group follow each other at once.
_GROUP_KILLS_US = 100_000


class KillFilter:
    """Follows the host's records. `group` is the end of the path of the machine's cgroup, such as `/a/node01`."""

    def __init__(self, group: str) -> None:
        self._own_root = re.compile(rb"/[^ ,]*?(?<=%s)(?:/|(?=[ ,])|$)" % re.escape(group.encode()))
        self._beginning: list[kmsg.Record] = []
        self._victim = b""
        self._group_kills_until_us = -1

    def pick(self, record: kmsg.Record) -> list[kmsg.Record]:
        """Return the records that this one shows to be the machine's, with the cgroups as the machine sees them."""
        if record.facility != kmsg.KERNEL:
            return []
        if _BEGINNING in record.text:
            self._beginning = [record]
            self._group_kills_until_us = -1
        elif summary := _SUMMARY.match(record.text):
            return self._pick_summary(record, summary[1], summary[2])
        elif group := _WHOLE_GROUP.match(record.text):
            is_own = self._own_root.match(group[1])
            self._group_kills_until_us = record.time_us + _GROUP_KILLS_US if is_own else -1
            if is_own:
                return [record._replace(text=self._own_root.sub(b"/", record.text))]
        elif kill := _KILL.match(record.text):
            if kill[1] == self._victim or record.time_us <= self._group_kills_until_us:
                return [record]
        return []

    def _pick_summary(self, record: kmsg.Record, group: bytes, pid: bytes) -> list[kmsg.Record]:
        beginning = self._beginning
        self._beginning = []
        if not self._own_root.match(group):
            self._victim = b""
            return []
        self._victim = pid
        # To the machine, a limit on one of the host's cgroups is the end of its own memory.
        text = _LIMITED_GROUP.sub(lambda found: found[0] if self._own_root.match(found[0]) else b"/", record.text)
        return [*beginning, record._replace(text=self._own_root.sub(b"/", text))]
