"""Implements `check perf|datascale`, which send puts at a given rate or in a given number, and judge the effect on the
server by upstream's limits.
"""

import functools
import itertools
import random
import signal
import sys
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field

from kubette.component_base.cli.command_tree import Command
from kubette.component_base.cli.flags import FlagSet
from kubette.etcd_api import key_ranges
from kubette.etcd_api import rpc_pb2 as pb
from kubette.etcd_api.endpoints import without_brackets
from kubette.etcdctl import golang, versions
from kubette.etcdctl.connection import Connection
from kubette.etcdctl.context import Context
from kubette.etcdctl.errors import CommandError, Exit
from kubette.etcdctl.keys import encoded
from kubette.stdx import shell_quoting

_ALIASES = {"s": "s", "small": "s", "m": "m", "medium": "m", "l": "l", "large": "l", "xl": "xl", "xLarge": "xl"}
_PERF = {"s": (150, 50), "m": (1000, 200), "l": (8000, 500), "xl": (15000, 1000)}  # puts per second, clients
_PERF_S = 60
_DATASCALE = {"s": (10_000, 50), "m": (100_000, 200), "l": (1_000_000, 500), "xl": (3_000_000, 1000)}  # keys, clients
_PAIR_BYTES = 1024
_KEY_BYTES = {"perf": 256, "datascale": 512}
_VALUE_BYTES = {"perf": 1024, "datascale": 512}
_WORKERS_MAX = 64  # More threads would only wait for the interpreter's lock.
_LONG_S = 30.0
_RESIDENT = "process_resident_memory_bytes"


@dataclass(slots=True)
class _Report:
    """The results of the puts."""

    durations: list[float] = field(default_factory=list)
    errors: Counter[str] = field(default_factory=Counter)
    seconds: float = 0.0

    @property
    def rate(self) -> float:
        return len(self.durations) / self.seconds if self.seconds else 0.0


def _load(context: Context, table: dict[str, tuple[int, int]]) -> tuple[int, int]:
    model = _ALIASES.get(context.options.load)
    if model is None:
        raise CommandError(f"unknown load option {context.options.load}", Exit.BAD_FEATURE)
    return table[model]


def _refuse_used(context: Context, prefix: bytes) -> None:
    found = context.call(
        "KV/Range", pb.RangeRequest(key=prefix, range_end=key_ranges.prefix_end(prefix), limit=1), pb.RangeResponse
    )
    if found.kvs:
        text = prefix.decode("utf-8", "surrogateescape")
        deletion = shell_quoting.command("etcdctl del --prefix", text)
        raise CommandError(f"prefix {golang.quote(text)} has keys. Delete with {deletion} first", Exit.INVALID_INPUT)


def _put_all(context: Context, kind: str, prefix: bytes, workers: int, turns: Iterator[None]) -> _Report:
    """Send one put for each item of `turns` from `workers` threads, and report all durations and errors."""
    report = _Report()
    lock = threading.Lock()
    source = random.Random()

    def work() -> None:
        connection = Connection(context.settings)
        value = bytes(_VALUE_BYTES[kind])
        while True:
            with lock:
                if next(turns, False) is False:
                    return
                key = prefix + source.randbytes(9).ljust(_KEY_BYTES[kind], b"\0")
            start = time.monotonic()
            try:
                connection.call("KV/Put", pb.PutRequest(key=key, value=value), pb.PutResponse)
                problem = ""
            except CommandError as error:
                problem = str(error)
            took = time.monotonic() - start
            with lock:
                if problem:
                    report.errors[problem] += 1
                else:
                    report.durations.append(took)

    threads = [threading.Thread(target=work, daemon=True) for _ in range(min(workers, _WORKERS_MAX))]
    start = time.monotonic()
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    report.seconds = time.monotonic() - start
    return report


def _at_rate(per_second: int, seconds: float, tell: Callable[[float], None]) -> Iterator[None]:
    """Yield at a steady rate for the given time."""
    start = time.monotonic()
    for number in range(int(per_second * seconds)):
        due = start + number / per_second
        now = time.monotonic()
        if now > start + seconds:
            return
        time.sleep(max(0.0, due - now))
        if number % per_second == 0:
            tell(number / per_second / seconds)
        yield


def _interruption() -> threading.Event:
    """Return an event that the first SIGINT sets, so that the keys can still be deleted. A second SIGINT ends the
    process, as every SIGINT does before 3.5.
    """
    interrupted = threading.Event()

    def interrupt(*_: object) -> None:
        signal.signal(signal.SIGINT, signal.default_int_handler)
        interrupted.set()

    if versions.since("3.5"):
        signal.signal(signal.SIGINT, interrupt)
    return interrupted


def _bar(done: float) -> None:
    width = 60
    print(f"\r [{'o' * int(done * width):<{width}}] {done:.2%}", end="", file=sys.stderr, flush=True)


def _clean_up(context: Context, prefix: bytes) -> None:
    request = pb.DeleteRangeRequest(key=prefix, range_end=key_ranges.prefix_end(prefix))
    revision = context.call("KV/DeleteRange", request, pb.DeleteRangeResponse, timeout_s=_LONG_S).header.revision
    if context.options.auto_compact:
        print(f"Compacting with revision {revision}")
        context.call(
            "KV/Compact",
            pb.CompactionRequest(revision=revision, physical=True),
            pb.CompactionResponse,
            timeout_s=_LONG_S,
        )
        print(f"Compacted with revision {revision}")
    if context.options.auto_defrag:
        for endpoint in context.settings.endpoints:
            print(f"Defragmenting {golang.quote(endpoint)}")
            context.call(
                "Maintenance/Defragment",
                pb.DefragmentRequest(),
                pb.DefragmentResponse,
                timeout_s=_LONG_S,
                endpoint=endpoint,
            )
            print(f"Defragmented {golang.quote(endpoint)}")


def _perf(context: Context) -> None:
    rate, clients = _load(context, _PERF)
    prefix = encoded(str(context.options.prefix))
    _refuse_used(context, prefix)
    interrupted = _interruption()
    turns = itertools.takewhile(lambda _: not interrupted.is_set(), _at_rate(rate, _PERF_S, _bar))
    report = _put_all(context, "perf", prefix, clients, turns)
    _bar(1.0)
    print(file=sys.stderr)
    _clean_up(context, prefix)
    good = _no_errors(report)
    slowest = max(report.durations, default=0.0)
    import statistics  # It is a fifth of etcdctl's own imports.

    deviation = statistics.pstdev(report.durations) if report.durations else 0.0
    for holds, passed, failed in (
        (
            report.rate / rate > 0.9,
            f"PASS: Throughput is {int(report.rate) + 1} writes/s",
            f"FAIL: Throughput too low: {int(report.rate) + 1} writes/s",
        ),
        (slowest <= 0.5, f"PASS: Slowest request took {slowest:f}s", f"Slowest request took too long: {slowest:f}s"),
        (deviation <= 0.1, f"PASS: Stddev is {deviation:f}s", f"Stddev too high: {deviation:f}s"),
    ):
        print(passed if holds else failed)
        good = good and holds
    print("PASS" if good else "FAIL")
    if not good:
        raise CommandError("")


def _no_errors(report: _Report) -> bool:
    if report.errors:
        print("FAIL: too many errors")
        for text, count in report.errors.items():
            print(f"FAIL: ERROR({text}) -> {count}")
    return not report.errors


def _datascale(context: Context) -> None:
    limit, clients = _load(context, _DATASCALE)
    prefix = encoded(str(context.options.prefix))
    _refuse_used(context, prefix)
    before = _resident_bytes(context, "before")
    print(
        f"Start data scale check for work load [{limit} key-value pairs, {_PAIR_BYTES} bytes per key-value, {clients} "
        "concurrent clients]."
    )
    report = _put_all(context, "datascale", prefix, clients, (None for _ in range(limit)))
    after = _resident_bytes(context, "after")
    _clean_up(context, prefix)
    if not _no_errors(report):
        raise CommandError("")
    print(f"PASS: Approximate system memory used : {(after - before) / (1 << 20):.2f} MB.")


def _resident_bytes(context: Context, when: str) -> float:
    """Read the server's resident memory from its metrics."""
    from kubette.component_base.http import http_client

    settings = context.settings
    endpoint = without_brackets(settings.endpoints[0])
    url = (endpoint if "://" in endpoint else f"http://{endpoint}") + "/metrics"
    try:
        tls = settings.tls_context() if url.startswith("https:") else None
        get = functools.partial(http_client.send, timeout_s=settings.command_timeout_s, tls=tls, may_use_proxy=True)
        with http_client.follow(url, get) as answer:
            if answer.status >= 300:
                raise OSError(f"HTTP Error {answer.status}: {answer.reason}")
            lines = answer.read(16 << 20).decode().splitlines()
        return next(float(line.split()[1]) for line in lines if line.startswith(_RESIDENT))
    except StopIteration:
        print(f"could not find: {_RESIDENT}")
    except (*http_client.FAILURES, ValueError) as error:
        print(f"fetch error: {error}")
    print(f"FAIL: Could not read {_RESIDENT} {when} the put operations.")
    raise CommandError("")


def _flags(kind: str) -> Callable[[FlagSet], None]:
    def declare(flags: FlagSet) -> None:
        title = "performance" if kind == "perf" else "datascale"
        flags.string("load", "s", f"How hard the {title} check works the cluster: s, m, l or xl. Begin with s.")
        flags.string(
            "prefix",
            f"/etcdctl-check-{kind}/",
            f"The {title} check writes its keys below this prefix, and deletes them afterwards.",
        )
        flags.bool(
            "auto-compact",
            False,
            "Afterwards, discard the history that the check has made. The history of all other keys goes too.",
        )
        flags.bool("auto-defrag", False, "Afterwards, shrink the database files that the check has grown.")

    return declare


CHECK = Command(
    "check <subcommand>",
    "Put a cluster under load and see how it copes",
    commands=(
        Command(
            "perf [options]", "Write keys for a minute, and judge the throughput and the latency", _perf, _flags("perf")
        ),
        Command(
            "datascale [options]",
            "Write many keys, and report how much memory they cost a member",
            _datascale,
            _flags("datascale"),
            long="The memory is read from the metrics of one member, the first in --endpoints.",
        ),
    ),
)
