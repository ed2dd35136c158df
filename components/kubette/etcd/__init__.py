"""etcd: a replicated key-value store that speaks etcd's v3 API and keeps etcd's files.

A request comes in by `serving/` (the ports) and means what `services/` say. `member/` proposes it to Raft, whose
messages `peers/` carry and whose log `storage/` keeps. What is committed changes `state/` and `mvcc/`, which are pure.
`options/` are the flags, `app.py` is the wiring.
"""
