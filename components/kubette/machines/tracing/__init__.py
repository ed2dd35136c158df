"""The one owner of ptrace on a machine.

A thread can have only one tracer, and four features need one:

- A bad disk fails or delays system calls (`bad_disk.py`, `disk_calls.py`, `disk_places.py`).
- A power cut loses the writes that were not synced (`unsynced/`).
- Go programs get the cluster's clock before they first read the time (`machines/go_clock/`).
- Where there is only one user ID, a process that changes its user is moved into a user namespace (`user_switch.py`).

So each machine has one *tracer* (`tracer.py`), which shows every stop to each of them in turn. The supervisor starts it
at the first request, and `stdx/tracer_client.py` is its client. A program from `spawn` has a tracer too, for its clock.
A tracer traces nothing while no feature needs it. When it dies, the kernel lets all processes go on.

Seccomp's notifications cannot replace it. A filter must be installed before a program starts, so every write of every
machine would pay for a fault that may never come. And a process can have only one filter with a listener.
The tracer could put a filter into running processes, to be spared their harmless calls. But no filter can be removed,
so their writes would fail as soon as the fault is healed or the tracer dies.
"""
