"""Faults from Python, with the words of `kubette chaos`.

    chaos = Chaos(layout.of("kubette"))
    with chaos.kill("etcd", leader=True) as fault:      # it has hit, or ChaosError is raised
        print(fault.machine, fault.proof)
    # it is healed, and the cluster's components serve again

Times are seconds or texts like "500ms", shares are numbers up to 1 or texts like "30%", sizes are bytes or texts like "64Mi". `for_` heals a fault after that time.
"""

import json
import socket
import subprocess
import sys
from collections.abc import Iterable, Sequence
from typing import Any, Self

from kubette.cluster import fault_journal
from kubette.cluster.fault_journal import Record
from kubette.machines import layout
from kubette.tools.chaos import names, targets
from kubette.tools.chaos.names import ChaosError

__all__ = ["Chaos", "ChaosError", "Fault"]

Machines = str | Iterable[str]  # "cp1", "cp2,cp3", ["node01", "node02"]
Amount = float | str | None
START_TIMEOUT_S = 60.0
ANSWER_TIMEOUT_S = 600.0  # the keeper's own limits are lower


class Fault:
    """A fault that has hit, as its line of the journal tells it. Leaving its block heals it."""

    def __init__(self, chaos: "Chaos", record: Record) -> None:
        self._chaos, self.record = chaos, record
        self.id: int = record["id"]
        self.time: float = record["time"]
        self.machines: tuple[str, ...] = tuple(record["machines"])
        self.component: str = record["component"]
        self.proof: str = record["proof"]

    @property
    def machine(self) -> str:
        """The first, and mostly the only one."""
        return self.machines[0] if self.machines else ""

    def heal(self) -> None:
        self._chaos.heal([self.id])

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.heal()

    def __repr__(self) -> str:
        return f"<fault {self.id}: {self.proof}>"


class Chaos:
    """The faults of one running cluster. Any thread may use it."""

    def __init__(self, place: layout.Layout) -> None:
        self.place = place

    def kill(
        self,
        component: str,
        *,
        machine: Machines | None = None,
        leader: bool = False,
        all: bool = False,
        namespace: str | None = None,
        signal: str | None = None,
        for_: Amount = None,
    ) -> Fault:
        """`component` is what the command line calls a target: also a program, `pod/NAME`, `machine` or a machine's name."""
        return self._at("kill", component, machine, _flags(leader=leader, all=all, namespace=namespace, signal=signal, for_=_time(for_)))

    def pause(
        self,
        component: str,
        *,
        machine: Machines | None = None,
        leader: bool = False,
        all: bool = False,
        namespace: str | None = None,
        for_: Amount = None,
    ) -> Fault:
        return self._at("pause", component, machine, _flags(leader=leader, all=all, namespace=namespace, for_=_time(for_)))

    def resume(
        self, component: str, *, machine: Machines | None = None, leader: bool = False, all: bool = False, namespace: str | None = None
    ) -> Fault:
        """Heals the pause, and answers it."""
        return self._at("resume", component, machine, _flags(leader=leader, all=all, namespace=namespace))

    def restart(
        self, component: str, *, machine: Machines | None = None, leader: bool = False, all: bool = False, namespace: str | None = None
    ) -> Fault:
        """Returns when it serves again."""
        return self._at("restart", component, machine, _flags(leader=leader, all=all, namespace=namespace))

    def limit(
        self,
        component: str,
        *,
        machine: Machines | None = None,
        leader: bool = False,
        all: bool = False,
        namespace: str | None = None,
        cpu: Amount = None,
        memory: int | str | None = None,
        descriptors: int | None = None,
        for_: Amount = None,
    ) -> Fault:
        limits = _flags(cpu=_share(cpu), memory=memory, descriptors=descriptors, for_=_time(for_))
        return self._at("limit", component, machine, [*_flags(leader=leader, all=all, namespace=namespace), *limits])

    def partition(self, a: Machines, b: Machines | None = None, one_way: bool = False, *, for_: Amount = None) -> Fault:
        """Without `b`, from everybody. `one_way`: only what `a` sends is lost."""
        return self.inject(["partition", *_sides(a, b), *_flags(one_way=one_way, for_=_time(for_))])

    def link(
        self,
        a: Machines,
        b: Machines | None = None,
        one_way: bool = False,
        *,
        loss: Amount = None,
        delay: Amount = None,
        jitter: Amount = None,
        reorder: Amount = None,
        duplicate: Amount = None,
        corrupt: Amount = None,
        reset: Amount = None,
        seed: int | None = None,
        for_: Amount = None,
    ) -> Fault:
        shares = _flags(loss=_share(loss), reorder=_share(reorder), duplicate=_share(duplicate), corrupt=_share(corrupt), reset=_share(reset))
        return self.inject(
            ["link", *_sides(a, b), *shares, *_flags(delay=_time(delay), jitter=_time(jitter), one_way=one_way, seed=seed, for_=_time(for_))]
        )

    def disk(
        self,
        machine: str,
        fault: str,
        *,
        path: str | None = None,
        delay: Amount = None,
        offset: int | None = None,
        bytes: int | str | None = None,
        seed: int | None = None,
        for_: Amount = None,
    ) -> Fault:
        """`fault` is one of full, slow, read-only, fsync-fails, flip, cut."""
        return self.inject(["disk", machine, fault, *_flags(path=path, delay=_time(delay), offset=offset, bytes=bytes, seed=seed, for_=_time(for_))])

    def clock(self, step: Amount = None, *, machine: Machines | None = None, drift: Amount = None, for_: Amount = None) -> Fault:
        """Steps the time of day of these machines, or of all (`"+1h"`, `-0.3`), or lets it drift."""
        words = [word for word in (machine and _joined(machine), _time(step)) if isinstance(word, str)]
        return self.inject(["clock", *words, *_flags(drift=_share(drift), for_=_time(for_))])

    def inject(self, words: Sequence[str]) -> Fault:
        """Any fault, by the words that follow `kubette chaos`."""
        return Fault(self, self.records_of(words)[0])

    def records_of(self, words: Sequence[str]) -> list[Record]:
        """As `inject`; answers all lines that this adds to the journal."""
        return list(self._call("Inject", words=list(words)))

    def heal(self, ids: Iterable[int] | None = None) -> list[Record]:
        """These faults, or all; answers the lines of their healing. When none is left it returns once the components that ran before them serve again."""
        if ids is None and not fault_journal.path(self.place).exists() and self.place.is_running():
            return []  # a cluster that never had a fault gets no keeper
        wanted = [record["id"] for record in self.in_force()] if ids is None else list(ids)
        self._call("Heal", ids=wanted)
        # From the journal, for some may have ended by themselves.
        return [record for record in fault_journal.read(self.place) if record["event"] == fault_journal.HEALED and record["id"] in wanted]

    def leader(self, component: str = names.ETCD) -> str:
        """The machine on which etcd, kube-controller-manager or kube-scheduler leads."""
        return str(self._call("Leader", component=names.component(component)))

    def in_force(self) -> list[Record]:
        return fault_journal.in_force(self.place)

    def _at(self, verb: str, component: str, machine: Machines | None, flags: list[str]) -> Fault:
        return self.inject([verb, component, *([] if machine is None else [_joined(machine)]), *flags])

    def _call(self, method: str, **params: Any) -> Any:
        with self._connect() or self._start_keeper() as keeper, keeper.makefile("rb") as lines:
            try:
                keeper.sendall(json.dumps({"method": method, "params": params}).encode() + b"\n")
                answer = json.loads(lines.readline())
            except TimeoutError:
                raise ChaosError("the keeper of faults does not answer") from None
            except (OSError, ValueError):
                raise ChaosError("the keeper of faults went away: the cluster went down, or it was killed") from None
        if "error" in answer:
            raise ChaosError(answer["error"])
        return answer["result"]

    def _connect(self) -> socket.socket | None:
        keeper = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        try:
            with layout.in_directory_of(fault_journal.keeper_socket(self.place)) as name:
                keeper.connect(name)
        except OSError:
            keeper.close()
            return None
        keeper.settimeout(ANSWER_TIMEOUT_S)
        return keeper

    def _start_keeper(self) -> socket.socket:
        command = [sys.executable, "-P", "-m", "kubette.tools.chaos.daemon", str(self.place.root)]
        started = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, start_new_session=True, check=False)
        keeper = None if started.returncode else targets.wait_for(self._connect, START_TIMEOUT_S)
        if keeper is None:
            raise ChaosError(started.stderr.strip().rpartition("\n")[2] or "the keeper of faults did not start")
        return keeper


def _joined(machines: Machines) -> str:
    return machines if isinstance(machines, str) else ",".join(machines)


def _sides(a: Machines, b: Machines | None) -> list[str]:
    return [_joined(a)] if b is None else [_joined(a), "/", _joined(b)]


def _time(amount: Amount) -> str | None:
    return f"{amount:f}".rstrip("0").rstrip(".") + "s" if isinstance(amount, int | float) else amount


def _share(amount: Amount) -> str | None:
    return f"{100 * amount:g}%" if isinstance(amount, int | float) else amount


def _flags(**given: object) -> list[str]:
    named = {f"--{name.rstrip('_').replace('_', '-')}": value for name, value in given.items() if value is not None and value is not False}
    return [flag if value is True else f"{flag}={value}" for flag, value in named.items()]
