"""Keeps an administrator's commands on a machine of root's cluster. It prevents accidents, and is no sandbox.

Root on such a machine is the host's root. So `mount -o remount,ro /data` would make the host's whole file system
read-only, while the same system call on a tmpfs of the machine is harmless. No capability tells the two apart.

Each login, each service and each container with a dangerous capability therefore installs a seccomp filter
(`stdx/guard_client.py`), and sends its listener to the supervisor (`server`). The supervisor finds out what a reported
call aims at (`calls`), and lets it pass or refuses it (`refusals`). It cannot end before its machines do.

PID 1 and kubette's own components have no filter, because every container would inherit it. So an ordinary container
of the embedded runtime is as unconfined as on a real node, and starts without the supervisor's help.

No filter can tell which device a program opens. So the guard takes the nodes of other people's loop devices away
(`loop_devices`).
"""
