"""Programs that change their user, on a machine that has only one (an ordinary user's, without newuidmap).

nginx hands its workers to `nginx`, the entrypoint of postgres its files and itself to `postgres`: the kernel would
refuse all of it. So a container's root runs under a seccomp filter (`interception`). Changes of owner and of groups
succeed and do nothing. A change of user goes to the container's `agent`. That has the machine's tracer move the process
into a user namespace of its own, in which the only user has the requested ID. From then on the kernel itself says that
the process, and every file, is that user's; no call but these and execve takes longer.

This gives no real isolation, because all users of such a container can write all of its files.
"""
