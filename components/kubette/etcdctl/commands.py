"""Lists etcdctl's commands for the v3 API."""

from collections.abc import Sequence

from kubette.etcdctl import (
    auth,
    checks,
    completion,
    concurrency,
    context,
    downgrade,
    endpoints,
    keys,
    leases,
    members,
    migration,
    mirror,
    run,
    snapshots,
    txn,
    versions,
    watch,
)

DESCRIPTION = "Read and write the keys of a running etcd cluster, and manage its members."


def main(words: Sequence[str]) -> int:
    commands = (
        keys.GET,
        keys.PUT,
        keys.DEL,
        txn.TXN,
        keys.COMPACTION,
        endpoints.ALARM,
        endpoints.DEFRAG,
        endpoints.ENDPOINT,
        members.MOVE_LEADER,
        watch.WATCH,
        versions.ETCDCTL,
        leases.LEASE,
        members.MEMBER,
        snapshots.SNAPSHOT,
        mirror.MAKE_MIRROR,
        migration.MIGRATE,
        concurrency.LOCK,
        concurrency.ELECT,
        auth.AUTH,
        auth.USER,
        auth.ROLE,
        checks.CHECK,
        completion.command("etcdctl"),
        downgrade.DOWNGRADE,
        context.OPTIONS,
    )
    return run.run(run.tree("etcdctl", DESCRIPTION, commands, context.global_flags), words)
