"""`put`, `get`, `del`, `compaction`: keys and their history.

The requests are built apart from being sent, since `txn` needs them too.
"""

import sys
import time
from dataclasses import replace

from kubette.component_base.cli.command_tree import Command
from kubette.component_base.cli.flags import FlagSet
from kubette.etcd_api import key_ranges
from kubette.etcd_api import rpc_pb2 as pb
from kubette.etcdctl import golang, printers, versions
from kubette.etcdctl.context import Context
from kubette.etcdctl.errors import CommandError, Exit, bad_args
from kubette.etcdctl.options import Options

_ORDERS = {"": pb.RangeRequest.NONE, "ASCEND": pb.RangeRequest.ASCEND, "DESCEND": pb.RangeRequest.DESCEND}
_TARGETS = {
    "": pb.RangeRequest.KEY,
    "CREATE": pb.RangeRequest.CREATE,
    "KEY": pb.RangeRequest.KEY,
    "MODIFY": pb.RangeRequest.MOD,
    "VALUE": pb.RangeRequest.VALUE,
    "VERSION": pb.RangeRequest.VERSION,
}


_REVISION_LIMITS = {
    "min-create-rev": "Minimum create revision",
    "max-create-rev": "Maximum create revision",
    "min-mod-rev": "Minimum modification revision",
    "max-mod-rev": "Maximum modification revision",
}
_SECOND_THOUGHTS_S = 2.0


def encoded(text: str) -> bytes:
    """Return the original bytes of an argument, even if they are not valid UTF-8."""
    return text.encode("utf-8", "surrogateescape")


def _both_or_none(options: Options) -> None:
    if options.prefix and options.from_key:
        raise bad_args("`--prefix` and `--from-key` cannot be set at the same time, choose one")


def _key_range(options: Options, args: list[str]) -> tuple[bytes, bytes]:
    """Key and range_end of get and del."""
    key = encoded(args[0])
    if len(args) > 1:
        if options.prefix or options.from_key:
            raise bad_args("too many arguments, only accept one argument when `--prefix` or `--from-key` is set")
        return key, encoded(args[1])
    if options.from_key or (options.prefix and not key):
        return key or b"\0", printers.OPEN_END
    return key, key_ranges.prefix_end(key) if options.prefix else b""


def put_flags(flags: FlagSet) -> None:
    flags.string("lease", "0", "Delete the key when this lease ends. Give the ID as 'lease grant' printed it.")
    flags.bool("prev-kv", False, "Also print what the key held until now.")
    flags.bool("ignore-value", False, "Keep the value, and give no <value>. This moves a key to another lease.")
    flags.bool("ignore-lease", False, "Keep the key's lease. A plain put would detach the key from it.")


def put_request(options: Options, args: list[str]) -> pb.PutRequest:
    needs = "put command needs 1 argument and input from stdin or 2 arguments"
    if not args:
        raise bad_args(needs)
    if options.ignore_value and len(args) > 1:
        raise bad_args("put command needs only 1 argument when 'ignore-value' is set")
    value = b""
    if not options.ignore_value:
        value = encoded(args[1]) if len(args) > 1 else sys.stdin.buffer.read()
        if not value and len(args) < 2:
            raise bad_args(needs)
    try:
        lease = golang.parse_int(options.lease, 16)
    except ValueError as error:
        raise bad_args(f"bad lease ID ({error}), expecting ID in Hex") from None
    return pb.PutRequest(
        key=encoded(args[0]),
        value=value,
        lease=lease,
        prev_kv=options.prev_kv,
        ignore_value=options.ignore_value,
        ignore_lease=options.ignore_lease,
    )


def _put(context: Context) -> None:
    context.show("Put", context.call("KV/Put", put_request(context.options, context.args), pb.PutResponse))


def get_flags(flags: FlagSet) -> None:
    flags.string(
        "consistency",
        "l",
        "With l, a quorum confirms that the result is current. With s, one member responds alone, even without a "
        "quorum, and may be behind.",
    )
    flags.string("order", "", "The direction of --sort-by: ASCEND or DESCEND.")
    flags.string(
        "sort-by",
        "",
        "Order the keys by KEY, VALUE or VERSION, or by the revision of their creation (CREATE) or last change "
        "(MODIFY).",
    )
    flags.int("limit", 0, "Stop after this many keys. 0 prints all.")
    flags.bool("prefix", False, "Read every key that begins with <key>, such as /registry/pods/.")
    flags.bool("from-key", False, "Read <key> and every key that sorts after it.")
    flags.int("rev", 0, "Read the keys as they were at this revision, which must not be compacted yet. 0 means now.")
    flags.bool("keys-only", False, "Leave out the values. This is the way to browse what Kubernetes has stored.")
    if versions.since("3.5"):
        flags.bool("count-only", False, "Print how many keys match, and not the keys. It needs '-w fields'.")
    flags.bool(
        "print-value-only",
        False,
        "Leave out the keys in the simple format, so that you can pipe a value to another program.",
    )
    if versions.since("3.6"):
        for name, text in _REVISION_LIMITS.items():
            flags.int(name, 0, text)
    if versions.since("3.7"):
        flags.bool("stream", False, "Let the member send the result in pieces, which suits a large one.")


def get_request(options: Options, args: list[str]) -> pb.RangeRequest:
    if not args:
        raise bad_args("get command needs one argument as key and an optional argument as range_end")
    _both_or_none(options)
    count_only = getattr(options, "count_only", False)  # Older releases lack this flag and some below.
    if options.keys_only and count_only:
        raise bad_args("`--keys-only` and `--count-only` cannot be set at the same time, choose one")
    if options.consistency not in ("s", "l"):
        raise CommandError(f"unknown consistency flag {golang.quote(options.consistency)}", Exit.BAD_FEATURE)
    key, range_end = _key_range(options, args)
    order = options.order.upper()
    target = options.sort_by.upper()
    if order not in _ORDERS:
        raise CommandError(f"bad sort order {options.order}", Exit.BAD_FEATURE)
    if target not in _TARGETS:
        raise CommandError(f"bad sort target {options.sort_by}", Exit.BAD_FEATURE)
    sort_order = _ORDERS[order]
    if _TARGETS[target] == pb.RangeRequest.KEY and sort_order == pb.RangeRequest.ASCEND:
        sort_order = pb.RangeRequest.NONE  # Keys already come in this order.
    return pb.RangeRequest(
        key=key,
        range_end=range_end,
        limit=options.limit,
        revision=max(0, options.rev),
        sort_order=sort_order,
        sort_target=_TARGETS[target],
        serializable=options.consistency == "s",
        keys_only=options.keys_only,
        count_only=count_only,
        **{
            name.replace("-rev", "_revision").replace("-", "_"): getattr(options, name.replace("-", "_"), 0)
            for name in _REVISION_LIMITS
        },
    )


def _get(context: Context) -> None:
    request = get_request(context.options, context.args)
    if getattr(context.options, "stream", False):
        answer = _get_in_pieces(context, request)
    else:
        answer = context.call("KV/Range", request, pb.RangeResponse)
    style = context.style
    if request.count_only and style.format != "fields":
        raise bad_args("--count-only is only for `--write-out=fields`")
    if context.options.print_value_only:
        if style.format != "simple":
            raise bad_args("print-value-only is only for `--write-out=simple`")
        style = replace(style, value_only=True)
    context.show_as(style, "Get", answer)


def _get_in_pieces(context: Context, request: pb.RangeRequest) -> pb.RangeResponse:
    connection = context.connect()
    timeout_s = context.settings.command_timeout_s
    connection.wait_connected(timeout_s)
    whole = pb.RangeResponse()
    for piece in connection.server_stream("KV/RangeStream", request, pb.RangeStreamResponse, timeout_s):
        whole.MergeFrom(piece.range_response)
    return whole


def del_flags(flags: FlagSet) -> None:
    flags.bool("prefix", False, "Remove every key that begins with <key>.")
    flags.bool("prev-kv", False, "Also print the removed keys with their last values.")
    flags.bool("from-key", False, "Remove <key> and every key that sorts after it.")
    if versions.since("3.5"):
        flags.bool(
            "range",
            False,
            "Confirm that two arguments mean a range. Otherwise etcdctl warns you and waits two seconds.",
        )


def del_request(options: Options, args: list[str]) -> pb.DeleteRangeRequest:
    if len(args) not in (1, 2):
        raise bad_args("del command needs one argument as key and an optional argument as range_end")
    _both_or_none(options)
    key, range_end = _key_range(options, args)
    if len(args) > 1 and not getattr(options, "range", True):
        first, last = map(golang.quote, args)
        text = (
            f"Warning: Keys between {first} and {last} will be deleted. Please interrupt the command within next 2 "
            "seconds to cancel. "
        )
        print(text + "You can provide `--range` flag to avoid the delay.", file=sys.stderr, flush=True)
        time.sleep(_SECOND_THOUGHTS_S)
    return pb.DeleteRangeRequest(key=key, range_end=range_end, prev_kv=options.prev_kv)


def _del(context: Context) -> None:
    context.show(
        "Del", context.call("KV/DeleteRange", del_request(context.options, context.args), pb.DeleteRangeResponse)
    )


def _compaction_flags(flags: FlagSet) -> None:
    flags.bool("physical", False, "Return only when the old revisions have left the database. Use it before 'defrag'.")


def _compaction(context: Context) -> None:
    context.need_args(1, "compaction command needs 1 argument")
    try:
        revision = golang.parse_int(context.args[0])
    except ValueError as error:
        raise CommandError(str(error)) from None
    context.call(
        "KV/Compact", pb.CompactionRequest(revision=revision, physical=context.options.physical), pb.CompactionResponse
    )
    print("compacted revision", revision)


_PUT_LONG = """
Each put makes a new revision. The former value stays readable with 'get --rev' until a compaction.

Leave out <value> to take it from standard input:

$ etcdctl put settings < settings.json

A key or value with a leading dash must come after '--':

$ etcdctl put -- temperature -5
"""

PUT = Command(
    "put [options] <key> <value> (or pipe the value in)",
    "Write a value, and create its key if necessary",
    _put,
    put_flags,
    long=_PUT_LONG,
)
GET = Command(
    "get [options] <key> [range_end]",
    "Read one key, or all from <key> up to but not including range_end",
    _get,
    get_flags,
)
DEL = Command(
    "del [options] <key> [range_end]",
    "Delete one key, or all from <key> up to but not including range_end",
    _del,
    del_flags,
)
COMPACTION = Command(
    "compaction [options] <revision>",
    "Discard the history before a revision, so that its space can be reused",
    _compaction,
    _compaction_flags,
)
