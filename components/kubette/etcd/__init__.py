"""etcd: a replicated key-value store that speaks etcd's v3 API and keeps etcd's files.

`serving/` is the client port, which speaks the v3 API over gRPC and JSON, and the v2 keys. `services/` interprets
requests. `member/` proposes them to Raft, whose messages `peers/` carries. What is committed changes `state/` and
`mvcc/`, which are pure. `storage/` keeps the log, the snapshots and a bbolt database. It reaches the disk only through
`disk.py`, which the simulation replaces.

The client port uses our own HTTP/2 server (`serving/`) and not grpcio. It is the hot path of the whole cluster, and one
port must serve both protocols. A call costs no task unless it waits, and etcd saves grpcio's 30 MB of imports.

Members speak the rafthttp protocol, so a cluster can mix our members with real ones. You can replace them one at a
time, in either direction, with `member remove` and `member add`. The oldest member decides the cluster's version
(`peers/version_monitor.py`). While that version is 3.4, permissions are checked exactly as 3.4.23 checks them, gaps
included (`state/auth.py`). Members that decided differently would hold different data. An older member may join a
cluster, but it does not start with a newer cluster's data.

Unlike upstream, a cluster lowers its version when an older member joins, if the log holds nothing that this member
would not understand. Upstream's clusters never downgrade by themselves.

Unlike upstream, a member refuses a database whose log is missing, for example because of a wrong `--wal-dir`.
Upstream's member starts, and its writes time out.

Unlike upstream, the only member of a cluster continues from a database that is ahead of its whole log. A copy of a
running member's directory can be like that.

Unlike upstream, a member serves `/debug/entries`, with the times at which entries were appended, synced, committed and
applied. It records them only while a client asks.

When one of two members is removed, upstream's remaining member is stuck for good if it crashes before it has durably
learnt that it is alone. Here a membership change is on disk before it is applied. The removed member also stays and
votes until the last one knows (`member/departure.py`, `Raft.has_left`).
"""
