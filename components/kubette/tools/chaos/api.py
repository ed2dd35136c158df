"""Fault injection from Python. Each method sends the words of `kubette chaos` to the cluster's chaos daemon."""

from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple, Protocol, Self

from kubette.cluster import fault_journal
from kubette.cluster.fault_journal import Record
from kubette.machines import layout, spec
from kubette.machines.disk import power_cut_reports
from kubette.machines.spec import DEFAULT_NAME
from kubette.stdx import polling
from kubette.tools.chaos import daemon_client, names
from kubette.tools.chaos.names import ChaosError

__all__ = ["Chaos", "ChaosError", "Fault", "Loss", "Untested"]

Machines = str | Iterable[str]  # "cp1", "cp2,cp3", ["node01", "node02"]
Amount = float | str | None
IN_FLIGHT_S = 5.0  # how long the end of a block waits for a request or an event that is still on its way


class _Spawned(Protocol):
    @property
    def target(self) -> str: ...


Target = str | _Spawned


class Loss(NamedTuple):
    """What a power cut has taken from the file `path` of a `machine`.

    `bytes` counts the written bytes that are gone. `change` names another lost change, such as `"its creation"`.
    """

    machine: str
    path: str
    bytes: int
    change: str


class Untested(NamedTuple):
    """A `reason` why a power cut has kept unsynced changes on a `machine`, so that it proves nothing about them.

    `paths` are the files that it concerns. They are empty if it concerns a whole program or the whole disk.
    """

    machine: str
    reason: str
    paths: tuple[str, ...]


class Fault:
    """A fault that is in force. As a context manager, it is healed at the end of the block.

    A fault on a client's requests is only armed at first, and so is the disk fault `lose-unsynced`. If it has not hit
    by the end of its block, that raises `ChaosError`.

    `id` is its number, `time` the Unix time of the hit, `machines` and `component` say what it hit, and `proof`
    says how the hit was verified. `record` is its line in the fault journal.

    After a power cut under `lose-unsynced`, `untested` has an `Untested` for each thing that the cut could not test,
    and `losses` has a `Loss` for each file. The kill has both at once, and the disk fault has them after `wait`.
    """

    def __init__(self, chaos: "Chaos", record: Record) -> None:
        self._chaos = chaos
        self._update(record)

    def _update(self, record: Record) -> None:
        self.record = record
        self.id: int = record["id"]
        self.time: float = record["time"]
        self.machines: tuple[str, ...] = tuple(record["machines"])
        self.component: str = record["component"]
        self.proof: str = record["proof"]
        self.untested = tuple(
            Untested(each["machine"], each["reason"], tuple(each["paths"])) for each in record.get("untested", ())
        )
        self.losses = tuple(Loss(**each) for each in record.get("losses", ()))

    @property
    def machine(self) -> str:
        """The first of `machines`, which is usually the only one."""
        return self.machines[0] if self.machines else ""

    def wait(self, timeout: float = 60.0) -> str:
        """Wait until the fault has hit, and return its proof. After `timeout` seconds, raise `ChaosError`."""
        __tracebackhide__ = True
        if self.record["event"] == fault_journal.ARMED:
            self._update(self._chaos.wait(self.id, timeout))
        return self.proof

    def heal(self) -> None:
        """Undo the fault, as `Chaos.heal` does."""
        self._chaos.heal([self.id])

    def __enter__(self) -> Self:
        return self

    def __exit__(self, failure: object = None, *_: object) -> None:
        __tracebackhide__ = True
        try:
            if failure is None:
                self.wait(IN_FLIGHT_S)
        finally:
            self.heal()

    def __repr__(self) -> str:
        return f"<fault {self.id}: {self.proof}>"


class Chaos:
    """Injects faults into one running cluster. Use `Cluster.chaos`, or `Chaos("NAME")` with the cluster's name.

    Each method returns when its fault has taken effect, which we call a hit. If the fault cannot hit, the method raises
    `ChaosError`. The methods may be called from any thread.

    A fault on the API requests of a client must wait for a request, so its method returns as soon as it is armed.
    A client is `serviceaccount/NAME` or `pod/NAME` in `namespace`, or a program that `spawn` has started with a name.

    Times are seconds or strings such as `"500ms"`. Shares are numbers up to 1 or strings such as `"30%"`. Sizes are
    bytes or strings such as `"64Mi"`. Machines are a name, a list of names, or names separated by commas.
    Pods are a label selector such as `"app=db"`, or `pod/NAME`, `service/NAME` or a workload such as `deployment/NAME`.
    `for_` heals a fault after that time.
    """

    def __init__(self, place: layout.Layout | str = DEFAULT_NAME) -> None:
        if isinstance(place, str):
            spec.check_name(place)
            place = layout.of(place)
        self.cluster_dir = place

    def kill(
        self,
        component: Target,
        *,
        machine: Machines | None = None,
        leader: bool = False,
        all: bool = False,
        namespace: str | None = None,
        signal: str | None = None,
        before_write: int | None = None,
        after_write: int | None = None,
        verb: str | None = None,
        resource: str | None = None,
        object: str | None = None,
        for_: Amount = None,
    ) -> Fault:
        """Kill a process or cut a machine's power. The fault lasts until the target is back.

        `component` is a component such as `etcd`, another program's name, `pod/NAME` in `namespace`, or a machine.
        If it runs on several machines, choose with `machine`, `leader` or `all`. `signal` defaults to `KILL`.

        With `before_write=N` or `after_write=N`, a client is killed at its Nth write. `verb`, `resource` and `object`
        choose which writes count.
        """
        moment = _flags(before_write=before_write, after_write=after_write, verb=verb, resource=resource, object=object)
        return self._at(
            "kill",
            component,
            machine,
            _flags(leader=leader, all=all, namespace=namespace, signal=signal, for_=_time(for_)) + moment,
        )

    def pause(
        self,
        component: Target,
        *,
        machine: Machines | None = None,
        leader: bool = False,
        all: bool = False,
        namespace: str | None = None,
        before_write: int | None = None,
        after_write: int | None = None,
        verb: str | None = None,
        resource: str | None = None,
        object: str | None = None,
        for_: Amount = None,
    ) -> Fault:
        """Freeze a process or a machine until the fault is healed. The target and the moment are as for `kill`."""
        moment = _flags(before_write=before_write, after_write=after_write, verb=verb, resource=resource, object=object)
        return self._at(
            "pause", component, machine, _flags(leader=leader, all=all, namespace=namespace, for_=_time(for_)) + moment
        )

    def resume(
        self,
        component: Target,
        *,
        machine: Machines | None = None,
        leader: bool = False,
        all: bool = False,
        namespace: str | None = None,
    ) -> Fault:
        """Heal the pause of a target, and return that fault."""
        return self._at("resume", component, machine, _flags(leader=leader, all=all, namespace=namespace))

    def restart(
        self,
        component: Target,
        *,
        machine: Machines | None = None,
        leader: bool = False,
        all: bool = False,
        namespace: str | None = None,
    ) -> Fault:
        """Restart a process or reboot a machine, and return when it serves again."""
        return self._at("restart", component, machine, _flags(leader=leader, all=all, namespace=namespace))

    def limit(
        self,
        component: Target,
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
        """Limit a target to a share of `cpu`, an amount of `memory` or a number of open `descriptors`.

        A target that exceeds the memory limit is killed.
        """
        limits = _flags(cpu=_share(cpu), memory=memory, descriptors=descriptors, for_=_time(for_))
        return self._at("limit", component, machine, [*_flags(leader=leader, all=all, namespace=namespace), *limits])

    def fail(
        self,
        client: Target,
        failure: int | str,
        *,
        namespace: str | None = None,
        nth: int | None = None,
        verb: str | None = None,
        resource: str | None = None,
        object: str | None = None,
        delay: Amount = None,
    ) -> Fault:
        """Fail one request of a client with 409, 429, 500, `"timeout"` or `"lost-response"`.

        The fault hits the client's next write, or the `nth` request that matches `verb`, `resource` and `object`.
        With `"timeout"`, the request fails after `delay`. The server carries it out only with `"lost-response"`.
        """
        filters = _flags(namespace=namespace, nth=nth, verb=verb, resource=resource, object=object)
        return self._at("fail", client, None, [str(failure), *filters, *_flags(delay=_time(delay))])

    def delay(
        self,
        client: Target,
        delay: Amount = None,
        *,
        namespace: str | None = None,
        resource: str | None = None,
        object: str | None = None,
        for_: Amount = None,
    ) -> Fault:
        """Delay each watch event of a client by `delay`, or else until the fault is healed. The order is kept."""
        filters = _flags(namespace=namespace, resource=resource, object=object)
        return self._at("delay", client, None, filters + _flags(delay=_time(delay), for_=_time(for_)))

    def hide(
        self,
        client: Target,
        *,
        namespace: str | None = None,
        resource: str | None = None,
        object: str | None = None,
        for_: Amount = None,
    ) -> Fault:
        """Drop a client's watch events. Healing ends those watches with 410, so that the client lists again."""
        return self._at(
            "hide", client, None, _flags(namespace=namespace, resource=resource, object=object, for_=_time(for_))
        )

    def stale(
        self,
        client: Target,
        revision: int | str,
        *,
        namespace: str | None = None,
        resource: str | None = None,
        for_: Amount = None,
    ) -> Fault:
        """Restart a client against a watch cache that stands at an earlier `Cluster.revision`.

        The client sees the old state only in reads that allow a cached result, such as an informer's first list.
        The cache catches up when the fault is healed.
        """
        flags = _flags(namespace=namespace, resource=resource, for_=_time(for_))
        return self._at("stale", client, None, [str(revision), *flags])

    def partition(
        self,
        a: Machines,
        b: Machines | None = None,
        one_way: bool = False,
        *,
        namespace: str | None = None,
        for_: Amount = None,
    ) -> Fault:
        """Drop all packets between the sides `a` and `b`, or between `a` and everything else.

        Each side is a set of machines or of pods. With `one_way`, only the packets that `a` sends are dropped.
        """
        return self.inject(
            ["partition", *_sides(a, b), *_flags(one_way=one_way, namespace=namespace, for_=_time(for_))]
        )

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
        namespace: str | None = None,
        for_: Amount = None,
    ) -> Fault:
        """Degrade the network between `a` and `b`, which are as for `partition`.

        `delay` and `jitter` are times. The other effects are shares of the packets. `seed` makes them repeatable.
        """
        shares = _flags(
            loss=_share(loss),
            reorder=_share(reorder),
            duplicate=_share(duplicate),
            corrupt=_share(corrupt),
            reset=_share(reset),
        )
        return self.inject(
            [
                "link",
                *_sides(a, b),
                *shares,
                *_flags(namespace=namespace),
                *_flags(delay=_time(delay), jitter=_time(jitter), one_way=one_way, seed=seed, for_=_time(for_)),
            ]
        )

    def dns(self, pods: Machines, mode: str, *, namespace: str | None = None, for_: Amount = None) -> Fault:
        """Break the name lookups of some pods. With the mode `"fail"` they get SERVFAIL, and with `"hang"` nothing."""
        return self.inject(["dns", _joined(pods), mode, *_flags(namespace=namespace, for_=_time(for_))])

    def disk(
        self,
        machine: Machines,
        fault: str,
        *,
        path: str | None = None,
        delay: Amount = None,
        offset: int | None = None,
        bytes: int | str | None = None,
        seed: int | None = None,
        for_: Amount = None,
    ) -> Fault:
        """Make a machine's disk `full`, `slow`, `read-only` or `fsync-fails`, or damage a file with `flip` or `cut`.

        `path` limits the fault to a directory, or names the file. `delay` is for `slow`, `offset` and `seed` are for
        `flip`, and `bytes` is for `cut`.

        `lose-unsynced` takes one or more machines, and is armed until `kill` cuts their power. They then lose whatever
        was written since this call and not synced.
        """
        return self.inject(
            [
                "disk",
                _joined(machine),
                fault,
                *_flags(path=path, delay=_time(delay), offset=offset, bytes=bytes, seed=seed, for_=_time(for_)),
            ]
        )

    def clock(
        self, step: Amount = None, *, machine: Machines | None = None, drift: Amount = None, for_: Amount = None
    ) -> Fault:
        """Step the time of day of some or all machines by `step`, such as `"+1h"` or `-0.3`, or let it `drift`."""
        words = [word for word in (machine and _joined(machine), _time(step)) if isinstance(word, str)]
        return self.inject(["clock", *words, *_flags(drift=_share(drift), for_=_time(for_))])

    def inject(self, words: Sequence[str]) -> Fault:
        """Inject any fault, given as the words that follow `kubette chaos`."""
        return Fault(self, self.records_of(words)[0])

    def records_of(self, words: Sequence[str]) -> list[Record]:
        """Inject a fault as `inject` does, and return all the records that this adds to the fault journal."""
        return list(map(self._with_losses, self._call("Inject", words=list(words))))

    def _with_losses(self, record: Record) -> Record:
        if "power_cuts" not in record:
            return record
        return record | power_cut_reports.values(power_cut_reports.read(self.cluster_dir, record["power_cuts"]))

    def heal(self, ids: Iterable[int] | None = None) -> list[Record]:
        """Heal the faults with these ids, or all faults, and return the records of their healing.

        When no fault is left, this also waits until the components that ran before the faults serve again.
        """
        if ids is None and not fault_journal.daemon_lock(self.cluster_dir).exists() and self.cluster_dir.is_running():
            return []  # a cluster that never had a fault gets no daemon
        if ids is None:
            ids = [record["id"] for record in fault_journal.in_force(self.cluster_dir)]
        wanted = list(ids)
        self._call("Heal", ids=wanted)
        # Read the journal, because some faults may have ended by themselves.
        return [
            record
            for record in fault_journal.read(self.cluster_dir)
            if record["event"] == fault_journal.HEALED and record["id"] in wanted
        ]

    def wait(self, id: int, timeout: float = 60.0) -> Record:
        """Wait until the fault with this id has hit, and return the record of the hit."""
        __tracebackhide__ = True
        for _ in polling.Attempts(timeout):
            records = {record["event"]: record for record in fault_journal.read(self.cluster_dir) if record["id"] == id}
            if fault_journal.HIT in records:
                return self._with_losses(records[fault_journal.HIT])
            if not records:
                raise ChaosError(f"there is no fault {id}; kubette chaos list shows those in force")
            if ending := records.get(fault_journal.HEALED) or records.get(fault_journal.LAPSED):
                raise ChaosError(f'"{ending["command"]}" is over: {ending["proof"]}')
        armed = records[fault_journal.ARMED]
        raise ChaosError(f'"{armed["command"]}" did not hit: {armed["proof"]}')

    def leader(self, component: str = names.ETCD) -> str:
        """Return the name of the machine on which etcd, kube-controller-manager or kube-scheduler leads."""
        return str(self._call("Leader", component=names.component(component)))

    def in_force(self) -> list[Record]:
        """Return the records of the faults that have not been healed.

        A fault that has stopped holding has the `event` "lapsed", and its `proof` says why.
        """
        if not fault_journal.in_force(self.cluster_dir):
            return []
        lapses = daemon_client.lapses(self.cluster_dir)
        # A daemon that has just replaced a killed one has added records to the journal.
        records = fault_journal.in_force(self.cluster_dir)
        for record in records:
            if reason := lapses.get(str(record["id"])):
                record.update(event=fault_journal.LAPSED, proof=reason)
        return records

    def _at(self, verb: str, component: Target, machine: Machines | None, flags: list[str]) -> Fault:
        target = component if isinstance(component, str) else component.target
        return self.inject([verb, target, *([] if machine is None else [_joined(machine)]), *flags])

    def _call(self, method: str, **params: Any) -> Any:
        return daemon_client.call(self.cluster_dir, method, **params)


def _joined(machines: Machines) -> str:
    return machines if isinstance(machines, str) else ",".join(machines)


def _sides(a: Machines, b: Machines | None) -> list[str]:
    return [_joined(a)] if b is None else [_joined(a), "/", _joined(b)]


def _time(amount: Amount) -> str | None:
    return f"{amount:f}".rstrip("0").rstrip(".") + "s" if isinstance(amount, int | float) else amount


def _share(amount: Amount) -> str | None:
    return f"{100 * amount:g}%" if isinstance(amount, int | float) else amount


def _flags(**given: object) -> list[str]:
    named = {
        f"--{name.rstrip('_').replace('_', '-')}": value
        for name, value in given.items()
        if value is not None and value is not False
    }
    return [flag if value is True else f"{flag}={value}" for flag, value in named.items()]
