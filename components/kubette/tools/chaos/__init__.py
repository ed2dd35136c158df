"""Fault injection.

`request` is the grammar of faults, and `api` offers them to Python. Both lead to the `daemon`, which injects each
fault from outside the components, proves that it hit, records it and heals it. The kinds of fault are in `*_faults`.
`plan` and `storm` schedule them.

- A partition between machines is a filter on the switch's ports (`port_filter.py`). Between pods, it is a table of
  nf_tables rules in the machines (`packet_filter.py`). A thread rewrites both as pods and devices come and go.
- A degraded link is a packet socket in the same places, which forwards the frames that the filters take out of the
  network (`wire.py`). Not every kernel has netem.
- A disk fault uses ptrace on the machine's processes. That needs no device or mount, and affects files that are already
  open. A process that enters the machine meanwhile asks at `/run/kubette/tracer.sock` to be traced too.
- Limits use signals and prlimit, because an ordinary user often has no cgroups.
- A fault on one client's requests happens in a proxy (`clients/`), which serves with the API server's certificate. A
  spawned program has a port of its own, and a NAT rule redirects the pods' requests. Their tokens identify them.
"""
