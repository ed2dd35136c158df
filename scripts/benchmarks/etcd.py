"""etcd measured beside the real one: latency, throughput, restart and memory, in one run and as ratios.

Both are started with the same flags, on plain HTTP, on the same disk, and only one is under load at a time.
The client is `grpc_load`.

Two ratios vary much from run to run, so their rows have more rounds. The real etcd spreads its puts over the cores and
ours does not, so that ratio depends on how much of a second core is free. After a restart, the real etcd waits for a
random part of its election timeout.
"""

import contextlib
import shutil
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path

import psutil

from benchmarks import grpc_load, table
from benchmarks.grpc_load import Channel, LoadError
from benchmarks.table import Row
from harness.kube_api import current_etcd
from harness.session import judges

PUT, RANGE, TXN, WATCH = (
    "/etcdserverpb.KV/Put",
    "/etcdserverpb.KV/Range",
    "/etcdserverpb.KV/Txn",
    "/etcdserverpb.Watch/Watch",
)
START_TIMEOUT_S = 120.0
VALUE = b"x" * 256
WATCHERS = 20
TXN_PUTS = 100


@dataclass(frozen=True, slots=True)
class Sizes:
    """The benchmark's sizes. `--quick` only shows that the benchmark works."""

    rounds: int = 5
    sequential: int = 1000
    parallel: int = 10_000
    ranged: int = 10_000
    watched: int = 100  # in each round
    noisy_rounds: int = 15
    kilobytes: int = 100_000
    idle_s: float = 20.0


QUICK = Sizes(
    rounds=1, sequential=50, parallel=1000, ranged=1000, watched=20, noisy_rounds=1, kilobytes=1000, idle_s=0.3
)
MANY = 1_000_000


ROWS = {
    "put": Row("put, one client, p50", "ms"),
    "puts": Row("puts, 100 clients, 2 connections", "/s"),
    "puts_apart": Row("puts, 100 clients, 100 connections", "/s"),
    "gets": Row("linearizable gets, 100 clients, 2 connections", "/s"),
    "gets_apart": Row("linearizable gets, 100 clients, 100 connections", "/s"),
    "range": Row("range of {ranged:,} keys, p50", "ms"),
    "watch": Row("watch delay, 20 watchers on one connection, p50", "ms"),
    "watch_apart": Row("watch delay, 20 watchers on 20 connections, p50", "ms"),
    "put3": Row("three members: put, one client, p50", "ms"),
    "puts3": Row("three members: puts, 100 clients, 6 connections", "/s"),
    "restart": Row("{kilobytes:,} keys of 1 KB: restart", "s"),
    "resident": Row("{kilobytes:,} keys of 1 KB: resident", "MB"),
    "many_load": Row("1,000,000 small keys: put, 100 in a transaction", "s"),
    "many_restart": Row("1,000,000 small keys: restart", "s"),
    "many_resident": Row("1,000,000 small keys: resident", "MB"),
    "idle_rss": Row("idle member: resident", "MB"),
    "idle_pss": Row("idle member: proportional share", "MB"),
    "idle_cpu": Row("idle member: CPU, % of a core", "%"),
    "idle3_rss": Row("idle member of three: resident", "MB"),
    "idle3_cpu": Row("idle member of three: CPU, % of a core", "%"),
}


class Member:
    """One process."""

    def __init__(
        self, program: list[str], directory: Path, name: str, urls: tuple[str, str], cluster: str, *more: str
    ) -> None:
        self.url, peer = urls
        self.data_dir = directory / name
        self._log = directory / f"{name}.log"
        self._command = [
            *program, f"--name={name}", f"--data-dir={self.data_dir}", f"--listen-client-urls={self.url}",
            f"--advertise-client-urls={self.url}", f"--listen-peer-urls={peer}",
            f"--initial-advertise-peer-urls={peer}", f"--initial-cluster={cluster}", "--log-level=error", *more,
        ]  # fmt: skip
        self.start()

    def start(self) -> None:
        with self._log.open("ab") as log:
            self._process = subprocess.Popen(self._command, stdout=log, stderr=log)
        self.ps = psutil.Process(self._process.pid)

    def wait_serving(self) -> None:
        """Wait until the member serves a linearizable read."""
        deadline = time.monotonic() + START_TIMEOUT_S
        while True:
            try:
                channel = Channel(self.url, RANGE)
                try:
                    channel.call(grpc_load.field(1, b"/"))
                finally:
                    channel.close()
                return
            except (OSError, LoadError) as error:
                if self._process.poll() is not None or time.monotonic() > deadline:
                    raise LoadError(
                        f"{self._command[0]} does not serve: {error}\n{self._log.read_text()[-3000:]}"
                    ) from error
                time.sleep(0.01)

    def stop(self) -> None:
        if self._process.poll() is None:
            self._process.send_signal(signal.SIGTERM)
            try:
                self._process.wait(30)
            except subprocess.TimeoutExpired:
                self._process.kill()
                self._process.wait()

    def restart(self) -> float:
        """Restart the member, and return the seconds from its start to its first response."""
        self.stop()
        began = time.monotonic()
        self.start()
        self.wait_serving()
        return time.monotonic() - began

    @property
    def resident_mb(self) -> float:
        return float(self.ps.memory_info().rss) / 2**20


def _free_urls(count: int) -> list[str]:
    with contextlib.ExitStack() as stack:
        sockets = [stack.enter_context(socket.socket()) for _ in range(count)]
        for each in sockets:
            each.bind(("127.0.0.1", 0))
        return [f"http://127.0.0.1:{each.getsockname()[1]}" for each in sockets]


@contextlib.contextmanager
def cluster(program: list[str], count: int) -> Iterator[list[Member]]:
    """Start members with empty data directories, and remove them at the end of the block."""
    directory = Path(tempfile.mkdtemp(prefix="kubette-bench-etcd-"))
    urls = _free_urls(2 * count)
    pairs = list(zip(urls[::2], urls[1::2], strict=True))
    named = ",".join(f"m{number}={peer}" for number, (_, peer) in enumerate(pairs))
    members: list[Member] = []
    # Keep the leader even if the load starves it of CPU for a second.
    keep_leader = ("--election-timeout=5000",) if count > 1 else ()
    try:
        members += [
            Member(program, directory, f"m{number}", pair, named, *keep_leader) for number, pair in enumerate(pairs)
        ]
        for member in members:
            member.wait_serving()
        yield members
    finally:
        for member in members:
            member.stop()
        shutil.rmtree(directory, ignore_errors=True)


def put_message(prefix: bytes, number: int, value: bytes) -> bytes:
    return grpc_load.field(1, b"%s%08d" % (prefix, number)) + grpc_load.field(2, value)


def put_messages(prefix: bytes, value: bytes) -> Callable[[int, int], Iterator[bytes]]:
    return lambda first, step: (put_message(prefix, number, value) for number in range(first, sys.maxsize, step))


def get_messages(prefix: bytes, count: int) -> Callable[[int, int], Iterator[bytes]]:
    return lambda first, step: (
        grpc_load.field(1, b"%s%08d" % (prefix, number % count)) for number in range(first, sys.maxsize, step)
    )


def txn_messages(prefix: bytes, value: bytes, size: int = TXN_PUTS) -> Callable[[int, int], Iterator[bytes]]:
    """Transactions of `size` puts."""

    def txn(number: int) -> bytes:
        puts = (put_message(prefix, each, value) for each in range(number * size, (number + 1) * size))
        return b"".join(grpc_load.field(2, grpc_load.field(2, put)) for put in puts)

    return lambda first, step: (txn(number) for number in range(first, sys.maxsize, step))


@dataclass
class Measurement:
    """The measurement of one etcd. `figures` is keyed by ROWS, and `client_cores` is the peak of any load process."""

    program: list[str]
    sizes: Sizes
    figures: dict[str, float] = field(default_factory=dict)
    client_cores: float = 0.0

    def _rate(
        self, urls: list[str], path: str, messages: Callable[[int, int], Iterator[bytes]], connections: int
    ) -> float:
        result = grpc_load.load(
            urls, path, messages, self.sizes.parallel, connections, 100 // connections * connections
        )
        self.client_cores = max(self.client_cores, result.client_cores)
        return result.per_s

    def _put_p50_ms(self, members: list[Member]) -> float:
        """Measure the median latency of sequential puts by one client, at each member in turn."""
        channels = [Channel(member.url, PUT) for member in members]
        seconds = [
            channels[n % len(channels)].call(put_message(b"/one/", n, VALUE)) for n in range(self.sizes.sequential)
        ]
        for channel in channels:
            channel.close()
        return statistics.median(seconds) * 1000

    def of_one_member(self, member: Member) -> dict[str, Callable[[int], float]]:
        """Return the measurement of each row for a single member. It takes the number of the round."""
        urls = [member.url]
        gets = get_messages(b"/puts0/", self.sizes.parallel)
        return {
            "put": lambda _: self._put_p50_ms([member]),
            "puts": lambda turn: self._rate(urls, PUT, put_messages(b"/puts%d/" % turn, VALUE), 2),
            "puts_apart": lambda turn: self._rate(urls, PUT, put_messages(b"/more%d/" % turn, VALUE), 100),
            "gets": lambda _: self._rate(urls, RANGE, gets, 2),
            "gets_apart": lambda _: self._rate(urls, RANGE, gets, 100),
            "range": lambda _: self._range_p50_ms(member.url),
            "watch": lambda _: self.watch_p50_ms(member.url, 1),
            "watch_apart": lambda _: self.watch_p50_ms(member.url, WATCHERS),
        }

    def _range_p50_ms(self, url: str) -> float:
        ranged = grpc_load.field(1, b"/puts0/") + grpc_load.field(2, b"/puts0/%08d" % self.sizes.ranged)
        with contextlib.closing(Channel(url, RANGE)) as channel:
            return statistics.median(channel.call(ranged) for _ in range(7)) * 1000

    def watch_p50_ms(self, url: str, connections: int) -> float:
        """Measure the time from sending a put until the watchers of each connection have the event."""
        create = grpc_load.field(1, grpc_load.field(1, b"/watched/") + grpc_load.field(2, b"/watched0"))
        watchers = [Channel(url, WATCH) for _ in range(connections)]
        streams = WATCHERS // connections
        for watcher in watchers:
            for _ in range(streams):
                watcher.socket.sendall(watcher.request(create, end=False))
                _await_data(watcher, b"", 1)
        putter = Channel(url, PUT)
        delays: list[float] = []
        for number in range(self.sizes.watched):
            request = putter.request(put_message(b"/watched/", number, VALUE))
            began = time.perf_counter()
            putter.socket.sendall(request)
            for watcher in watchers:
                _await_data(watcher, b"/watched/%08d" % number, streams)
                delays.append(time.perf_counter() - began)
            while not putter.receive():
                pass
        for channel in (*watchers, putter):
            channel.close()
        return statistics.median(delays) * 1000

    def together(self) -> None:
        """Measure three members, first idle and then under load."""
        with cluster(self.program, 3) as members:
            self.figures["idle3_rss"], _, self.figures["idle3_cpu"] = self._idle(members)
            self._put_p50_ms(members)
            self.figures["put3"] = self._put_p50_ms(members)
            self.figures["puts3"] = self._rate(
                [member.url for member in members], PUT, put_messages(b"/puts/", VALUE), 6
            )

    def idle(self) -> None:
        with cluster(self.program, 1) as members:
            self.figures["idle_rss"], self.figures["idle_pss"], self.figures["idle_cpu"] = self._idle(members)

    def _idle(self, members: list[Member]) -> tuple[float, float, float]:
        """Return the highest RSS and PSS in MB, and the highest CPU use in percent of a core, among idle members."""
        time.sleep(min(3.0, self.sizes.idle_s))  # A member is not idle in its first seconds.
        before = [member.ps.cpu_times() for member in members]
        time.sleep(self.sizes.idle_s)
        after = [member.ps.cpu_times() for member in members]
        used = max(
            late.user + late.system - early.user - early.system for early, late in zip(before, after, strict=True)
        )
        pss = max(member.ps.memory_full_info().pss for member in members) / 2**20
        return max(member.resident_mb for member in members), pss, max(used, 0.0) / self.sizes.idle_s * 100

    def many(self) -> None:
        """Measure the load time, the restart time and the memory with a million small keys."""
        with cluster(self.program, 1) as members:
            began = time.monotonic()
            grpc_load.load([members[0].url], TXN, txn_messages(b"/small/", b"x" * 16), MANY // TXN_PUTS, 2, 20)
            self.figures["many_load"] = time.monotonic() - began
            self.figures["many_restart"] = members[0].restart()
            self.figures["many_resident"] = members[0].resident_mb


def _await_data(channel: Channel, wanted: bytes, times: int) -> None:
    got = bytearray()
    while not got or got.count(wanted) < times:
        channel.receive(got.extend)


def _in_turns(row: str, rounds: int, sides: Sequence[tuple[Measurement, Callable[[int], float]]]) -> None:
    """Record a median for each side. They take turns, because the computer's speed drifts by more than they differ."""
    seen: list[list[float]] = [[] for _ in sides]
    for turn in range(rounds):
        for (_, measure_once), values in zip(sides, seen, strict=True):
            values.append(measure_once(turn))
    for (each, _), values in zip(sides, seen, strict=True):
        each.figures[row] = statistics.median(values)


def _measure_single_members(measured: Collection[Measurement], sizes: Sizes) -> None:
    with contextlib.ExitStack() as stack:
        sides = []
        for each in measured:
            (member,) = stack.enter_context(cluster(each.program, 1))
            rows = each.of_one_member(member)
            rows["put"](0)  # This warm-up is not counted.
            sides.append((each, rows))
        for row in sides[0][1]:
            rounds = sizes.noisy_rounds if row in ("puts", "watch", "watch_apart") else sizes.rounds
            _in_turns(row, rounds, [(each, rows[row]) for each, rows in sides])


def _measure_full_members(measured: Collection[Measurement], sizes: Sizes) -> None:
    """Measure the restart time and the memory with many keys of one kilobyte."""
    with contextlib.ExitStack() as stack:
        sides = []
        for each in measured:
            (member,) = stack.enter_context(cluster(each.program, 1))
            grpc_load.load([member.url], PUT, put_messages(b"/kilobyte/", b"x" * 1024), sizes.kilobytes, 2, 100)
            sides.append((each, member))
        restarts = [(each, lambda _, one=member: one.restart()) for each, member in sides]
        _in_turns("restart", sizes.noisy_rounds, restarts)
        for each, member in sides:
            each.figures["resident"] = member.resident_mb


def measure(quick: bool, big: bool) -> None:
    sizes = QUICK if quick else Sizes()
    programs = {"ours": [sys.executable, "-m", "kubette.etcd"]}
    if not (missing := judges.missing(judges.CURRENT_ETCD)):
        programs["real"] = current_etcd.command()
    measured = {name: Measurement(program, sizes) for name, program in programs.items()}
    _measure_single_members(measured.values(), sizes)
    _measure_full_members(measured.values(), sizes)
    steps = [Measurement.together, *([Measurement.many] if big else []), Measurement.idle]
    for step in steps:
        for each in measured.values():  # Measure them close together, so that both see the same load on the host.
            step(each)
    version = missing or current_etcd.title()
    print(
        f"etcd, ours beside the real one ({version}); plain HTTP, {psutil.cpu_count()} cores, both on the same disk\n"
    )
    _print_table(measured, sizes)


def _print_table(measured: dict[str, Measurement], sizes: Sizes) -> None:
    words = {name: getattr(sizes, name) for name in ("ranged", "kilobytes")}
    rows = {name: Row(row.title.format(**words), row.unit) for name, row in ROWS.items()}
    sides = {}
    for side, each in measured.items():
        sides[side] = {row: each.figures[name] for name, row in rows.items() if name in each.figures}
    table.show_sides(sides)
    busiest = max(each.client_cores for each in measured.values())
    print(f"\nThe busiest load process used {busiest:.2f} of a core.", flush=True)
