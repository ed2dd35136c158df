"""Implements `make-mirror`, which copies the keys under a prefix to another cluster and then follows their changes,
with one transaction per revision.
"""

import threading
import time
from dataclasses import dataclass, replace

from kubette.component_base.cli.command_tree import Command
from kubette.component_base.cli.flags import FlagSet
from kubette.etcd_api import key_ranges, kv_pb2
from kubette.etcd_api import rpc_pb2 as pb
from kubette.etcdctl import versions, watches
from kubette.etcdctl.connection import Connection, Settings
from kubette.etcdctl.context import Context, ask_password
from kubette.etcdctl.errors import CommandError, bad_args
from kubette.etcdctl.keys import encoded

_BATCH = 1000  # keys per page of the initial copy
_TELL_S = 30.0


@dataclass(slots=True)
class _Mirror:
    source: Connection
    target: Connection
    prefix: bytes
    target_prefix: bytes
    max_operations: int = 128
    total: int = 0

    def renamed(self, key: bytes) -> bytes:
        return key.replace(self.prefix, self.target_prefix, 1)

    def copy_base(self) -> int:
        """Copy all keys as of one revision, and return that revision."""
        key, range_end = (self.prefix, key_ranges.prefix_end(self.prefix)) if self.prefix else (b"\0", b"\0")
        revision = 0
        while True:
            page = self.source.call(
                "KV/Range",
                pb.RangeRequest(
                    key=key, range_end=range_end, limit=_BATCH, revision=revision, serializable=bool(revision)
                ),
                pb.RangeResponse,
            )
            revision = revision or page.header.revision
            for pair in page.kvs:
                self.target.call("KV/Put", pb.PutRequest(key=self.renamed(pair.key), value=pair.value), pb.PutResponse)
                self.total += 1
            if not page.more:
                return int(revision)
            key = page.kvs[-1].key + b"\0"

    def follow(self, revision: int) -> None:
        key, range_end = (self.prefix, key_ranges.prefix_end(self.prefix)) if self.prefix else (b"\0", b"\0")
        request = pb.WatchCreateRequest(key=key, range_end=range_end, start_revision=revision + 1)
        for response in watches.watch(self.source, request):
            if response.compact_revision:
                raise CommandError("etcdserver: mvcc: required revision has been compacted")
            by_revision: dict[int, list[pb.RequestOp]] = {}
            for event in response.events:
                by_revision.setdefault(event.kv.mod_revision, []).append(self._operation(event))
                self.total += 1
            for operations in by_revision.values():
                for at in range(0, len(operations), self.max_operations):
                    self.target.call(
                        "KV/Txn", pb.TxnRequest(success=operations[at : at + self.max_operations]), pb.TxnResponse
                    )

    def _operation(self, event: kv_pb2.Event) -> pb.RequestOp:
        key = self.renamed(event.kv.key)
        if event.type == kv_pb2.Event.DELETE:
            return pb.RequestOp(request_delete_range=pb.DeleteRangeRequest(key=key))
        return pb.RequestOp(request_put=pb.PutRequest(key=key, value=event.kv.value))


def _make_mirror(context: Context) -> None:
    context.need_args(1, "make-mirror takes one destination argument")
    options = context.options
    if options.no_dest_prefix and options.dest_prefix:
        raise bad_args("`--dest-prefix` and `--no-dest-prefix` cannot be set at the same time, choose one")
    prefix = str(options.prefix)
    target_prefix = "" if options.no_dest_prefix else options.dest_prefix or prefix
    mirror = _Mirror(context.connect(), Connection(_destination(context)), encoded(prefix), encoded(target_prefix))
    mirror.max_operations = getattr(options, "max_txn_ops", 0) or mirror.max_operations
    threading.Thread(target=_tell, args=(mirror,), daemon=True).start()
    first = getattr(options, "rev", 0)
    # With --rev, the target is assumed to have the earlier data.
    mirror.follow(first - 1 if first > 1 else mirror.copy_base())
    raise CommandError("<nil>")  # upstream's words for a mirror that ends


def _destination(context: Context) -> Settings:
    options = context.options
    user = getattr(options, "dest_user", "")
    password = getattr(options, "dest_password", "")
    if user and not password:
        user, colon, password = user.partition(":")
        password = password if colon else ask_password("Destination Password: ")
    return replace(
        context.settings,
        endpoints=(context.args[0],),
        cert=options.dest_cert,
        key=options.dest_key,
        cacert=options.dest_cacert,
        insecure_transport=options.dest_insecure_transport,
        insecure_skip_tls_verify=False,
        server_name="",
        user=user,
        password=password,
    )


def _tell(mirror: _Mirror) -> None:
    while True:
        time.sleep(_TELL_S)
        print(mirror.total, flush=True)


def _flags(flags: FlagSet) -> None:
    flags.string("prefix", "", "Copy only the keys that begin with this.")
    flags.string("dest-prefix", "", "In the copies, put this in place of --prefix.")
    flags.bool("no-dest-prefix", False, "In the copies, leave out --prefix.")
    flags.string("dest-cert", "", "The client certificate to show to the destination.")
    flags.string("dest-key", "", "The private key that belongs to --dest-cert.")
    flags.string("dest-cacert", "", "The CA that signed the destination's certificates.")
    flags.bool(
        "dest-insecure-transport",
        True,
        "Use no TLS for a destination without a scheme, unless a certificate flag is given.",
    )
    if versions.since("3.5"):
        flags.string(
            "dest-user", "", "Log in to the destination as NAME or NAME:PASSWORD. etcdctl asks for a missing password."
        )
        password = "The password for --dest-user, whose whole value is then the name."
        flags.string("dest-password", "", password)
    if versions.since("3.6"):
        flags.int(
            "rev", 0, "Skip the first full copy, and replay the changes from this revision on. This resumes a mirror."
        )
        flags.int(
            "max-txn-ops",
            128,
            "Put at most this many changes into one transaction. Keep it within the destination's own limit.",
        )


MAKE_MIRROR = Command(
    "make-mirror [options] <destination>",
    "Copy keys to another cluster, and keep copying their changes",
    _make_mirror,
    _flags,
)
