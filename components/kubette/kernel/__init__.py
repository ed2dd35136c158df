"""Holds the system calls and the functions of C libraries that Python lacks. Only this package imports `ctypes`.

It has a typed function for each system call that Python lacks, and for what we need of libseccomp, OpenSSL and malloc.
`libc.py` passes the arguments, and turns a failure into an `OSError`. The calls that build a container word their
errors as runc does, because kubectl shows them. `machines/isolation/namespaces.py` words them as the host's tools do.
Every function that C calls back comes from `callbacks.py`.

The package imports nothing else of ours, so the launcher and the exec helper stay small. They import it before they
change their root, because a container may have no Python.
"""
