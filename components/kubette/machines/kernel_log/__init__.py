"""Gives each machine a kernel log of its own, which begins at its boot.

The kernel has one log for all namespaces. Its times count from the host's boot, it has the events of every machine,
and whatever root writes to it appears on the host. So a machine's /dev/kmsg is a FUSE file instead. A pipe or a
terminal would not do, because each reader needs its own position, and gets one record from each read.

The supervisor serves the file (`server`), so a boot needs no further process. PID 1 could not do that, because it
would wait for itself whenever a unit made it look at the file.

The log (`ring`) has what the machine's programs write, and the machine's out-of-memory kills. Those are copied from the
host's log (`host_kills`). Where an ordinary user may not read that, PID 1 reports the kills that it sees
(`init/output/kernel_log.py`).
"""
