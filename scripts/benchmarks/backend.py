"""Measures what it costs etcd to keep `member/snap/db` up to date, and whether its memory levels off.

The costs are CPU times, so all servers can idle at the same time. Only one is under load at a time.
"""

import contextlib
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import count, pairwise
from pathlib import Path

from benchmarks import checkouts, etcd, grpc_load, table
from benchmarks.grpc_load import Channel
from benchmarks.table import Row
from harness.kube_api import current_etcd
from harness.session import judges

COMPACT = "/etcdserverpb.KV/Compact"
KILOBYTE = b"x" * 1024
TXN_PUTS = 25  # A request must fit into a new stream's window.
TRICKLE_PAUSE_S = 0.2
META_BYTES = 8192  # Every commit changes one of the two pages at the start of the file.
CHANGED_KEYS = 500
ROUNDS = 16


@dataclass(frozen=True, slots=True)
class Sizes:
    keys: tuple[int, ...] = (1000, 100_000)
    puts: int = 20_000
    watched_s: float = 10.0
    changes: int = 5000  # in each round


QUICK = Sizes(keys=(200,), puts=200, watched_s=0.5, changes=100)


@dataclass
class Side:
    """One etcd program, and its figures."""

    program: list[str]
    figures: dict[Row, float] = field(default_factory=dict)


class Usage:
    """What a member has used since this object was made."""

    def __init__(self, member: etcd.Member) -> None:
        self._process = member.ps
        self._cpu_s = sum(member.ps.cpu_times()[:2])
        self._written = member.ps.io_counters().write_bytes
        self._began = time.monotonic()

    def cpu_s(self) -> float:
        return float(sum(self._process.cpu_times()[:2]) - self._cpu_s)

    def cpu_percent(self) -> float:
        return 100 * self.cpu_s() / (time.monotonic() - self._began)

    def kilobytes_per_s(self) -> float:
        return float(self._process.io_counters().write_bytes - self._written) / 1024 / (time.monotonic() - self._began)


def _meta_pages(member: etcd.Member) -> bytes:
    with (member.data_dir / "member/snap/db").open("rb") as file:
        return file.read(META_BYTES)


def _trickle(members: list[etcd.Member], duration_s: float) -> list[float]:
    """Write about as often as an idle cluster does. Return each member's longest time without a commit."""
    channels = [Channel(member.url, etcd.PUT) for member in members]
    began = time.monotonic()
    first_seen = [{_meta_pages(member): began} for member in members]
    while time.monotonic() < began + duration_s:
        for member, channel, seen in zip(members, channels, first_seen, strict=True):
            channel.call(etcd.put_message(b"/lease/", 0, etcd.VALUE))
            seen.setdefault(_meta_pages(member), time.monotonic())
        time.sleep(TRICKLE_PAUSE_S)
    gaps = []
    for channel, seen in zip(channels, first_seen, strict=True):
        channel.close()
        gaps.append(max(late - early for early, late in pairwise([*seen.values(), time.monotonic()])))
    return gaps


def _measure_costs(sides: list[Side], keys: int, sizes: Sizes) -> None:
    title = f"{keys:,} keys of 1 KB"
    with contextlib.ExitStack() as stack:
        members = [stack.enter_context(etcd.cluster(side.program, 1))[0] for side in sides]
        for member in members:
            messages = etcd.txn_messages(b"/full/", KILOBYTE, TXN_PUTS)
            grpc_load.load([member.url], etcd.TXN, messages, keys // TXN_PUTS, 1, 4)
        time.sleep(sizes.watched_s / 2)  # The load's last commit does not count.

        usages = [Usage(member) for member in members]
        time.sleep(sizes.watched_s)
        for side, usage in zip(sides, usages, strict=True):
            side.figures[Row(f"{title}, idle: CPU, % of a core", "%")] = usage.cpu_percent()

        usages = [Usage(member) for member in members]
        gaps = _trickle(members, sizes.watched_s)
        for side, usage, gap in zip(sides, usages, gaps, strict=True):
            side.figures[Row(f"{title}, 5 puts a second: CPU, % of a core", "%")] = usage.cpu_percent()
            side.figures[Row(f"{title}, 5 puts a second: written", "KB/s")] = usage.kilobytes_per_s()
            side.figures[Row(f"{title}, 5 puts a second: longest time without a commit", "s")] = gap

        for side, member in zip(sides, members, strict=True):
            usage = Usage(member)
            grpc_load.load([member.url], etcd.PUT, etcd.put_messages(b"/puts/", etcd.VALUE), sizes.puts, 2, 100)
            side.figures[Row(f"{title}, 100 clients: CPU for a put", "µs")] = usage.cpu_s() / sizes.puts * 1e6
            member.stop()


def _changes(first: int, step: int) -> Iterator[bytes]:
    """Yield puts of up to 4 KB to the same few keys."""
    for number in count(first, step):
        yield etcd.put_message(b"/changed/", number % CHANGED_KEYS, b"x" * (number * 37 % 4096))


def _measure_memory(side: Side, sizes: Sizes) -> None:
    """After each round, compact the round before it, as the API server does."""
    with etcd.cluster(side.program, 1) as (member,), contextlib.closing(Channel(member.url, COMPACT)) as channel:
        for number in range(1, ROUNDS + 1):
            grpc_load.load([member.url], etcd.PUT, _changes, sizes.changes, 1, 50)
            revision = 1 + (number - 1) * sizes.changes
            channel.call(b"\x08" + grpc_load.varint(revision))
            if number.bit_count() == 1:
                side.figures[Row(f"resident after {number * sizes.changes:,} changes", "MB")] = member.resident_mb


def measure(quick: bool, other: Path | None) -> None:
    sizes = QUICK if quick else Sizes()
    sides = {}
    for name, directory in zip(("ours", "other"), checkouts.programs(other), strict=False):
        sides[name] = Side([str(directory / "etcd")])
    if not (missing := judges.missing(judges.CURRENT_ETCD)):
        sides["real"] = Side(current_etcd.command())
    print(f"etcd's database file, ours beside the real one ({missing or current_etcd.title()})\n", flush=True)
    for keys in sizes.keys:
        _measure_costs(list(sides.values()), keys, sizes)
    for side in sides.values():
        _measure_memory(side, sizes)
    table.show_sides({name: side.figures for name, side in sides.items()})
