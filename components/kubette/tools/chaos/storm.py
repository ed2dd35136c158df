"""Pure: generates a storm, which is a random plan for a given seed and cluster shape.

A storm has rounds of one or two faults, which hit different machines and are healed together. A round begins when the
cluster has recovered from the previous one. So every fault finds its target, and the number of etcd members that can be
down at once is known in advance.
"""

import random
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass

from kubette.cluster.upstream import clock_refusal
from kubette.machines import spec
from kubette.tools.chaos import names
from kubette.tools.chaos.plan import SEEDS, STEPS_MAX, Plan, Step

HOLD_S = (3, 12)
CALM_S = (2, 8)
PAIR_CHANCE = 0.3
TRIES_MAX = 200
# These are never the second of a round: they need the rest of the cluster for their proof.
FIRST_ONLY = ("restart", "partition", "link")
LINKS = (
    "--loss=10%",
    "--loss=30% --duplicate=10%",
    "--delay=50ms --jitter=50ms",
    "--delay=300ms",
    "--reorder=25%",
    "--corrupt=2%",
    "--reset=2%",
)
DISKS = ("full", "read-only", "fsync-fails", "slow --delay=100ms", "slow --delay=500ms")
CLOCK_STEPS = ("+300ms", "-300ms", "+30s", "-30s", "+2m")
LIMITS = ("--cpu=5%", "--cpu=25%", "--descriptors=16", "--memory=1Mi")


@dataclass(frozen=True, slots=True)
class Blow:
    """One fault that a storm may choose.

    `machines` are the machines that it may hit, and `members` is the number of etcd members that it may take down.
    """

    line: str
    machines: frozenset[str]
    members: int


class Dice:
    """Generates a random fault of each kind. A method returns None if the cluster has no room for that fault."""

    def __init__(self, cluster: spec.Cluster, dice: random.Random) -> None:
        self._dice = dice
        self._machines = [each.name for each in cluster.machines]
        self._members = [each.name for each in cluster.etcd_members]
        servers = [each.name for each in cluster.servers]
        nodes = [each.name for each in cluster.nodes] if cluster.abilities.machines_are_nodes else []
        self._places = {names.ETCD: self._members, **dict.fromkeys((names.API_SERVER, *names.ELECTED), servers)}
        self._places |= dict.fromkeys(("kubelet", "containerd", "kube-proxy"), nodes)
        self.kinds: dict[str, Callable[[], Blow | None]] = {
            "kill": lambda: self._process("kill"),
            "pause": lambda: self._process("pause"),
            "restart": lambda: self._process("restart"),
            "machine": lambda: self._machine(f"{dice.choice(('kill', 'pause'))} machine {{}}"),
            "partition": lambda: self._network("partition", dice.choice(("", "", "--one-way"))),
            "link": lambda: self._network("link", f"{dice.choice(LINKS)} --seed={dice.randrange(SEEDS)}"),
            "disk": lambda: self._machine(f"disk {{}} {dice.choice(DISKS)}"),
            "clock": lambda: self._machine(f"clock {{}} {dice.choice(CLOCK_STEPS)}", takes_member=False),
            "limit": lambda: self._process("limit", dice.choice(LIMITS)),
        }

    def _process(self, verb: str, flags: str = "") -> Blow | None:
        # etcd is listed twice, because the most depends on it.
        component = self._dice.choice([names.ETCD, *self._places])
        places = self._places[component]
        members = int(component == names.ETCD)
        if len(places) > 1 and component in (names.ETCD, *names.ELECTED) and self._dice.random() < 0.5:
            return Blow(f"{verb} {component} --leader {flags}", frozenset(places), members)
        machine = self._dice.choice(places) if places else ""
        return Blow(f"{verb} {component} {machine} {flags}", frozenset([machine]), members) if machine else None

    def _machine(self, line: str, takes_member: bool = True) -> Blow:
        machine = self._dice.choice(self._machines)
        return Blow(line.format(machine), frozenset([machine]), int(takes_member and machine in self._members))

    def _network(self, verb: str, flags: str) -> Blow | None:
        machine = self._dice.choice(self._machines)
        if not (others := [name for name in self._members if name != machine]):
            return None
        return Blow(
            f"{verb} {machine} / {','.join(others)} {flags}", frozenset([machine]), int(machine in self._members)
        )


def plan_storm(
    cluster: spec.Cluster, seed: int, length_s: float, kinds: Sequence[str] = (), keeps_quorum: bool = True
) -> Plan:
    """Plan a storm from a seed. A longer storm begins like a shorter one of the same seed. Raises ChaosError."""
    dice = random.Random(seed)
    makers = Dice(cluster, dice).kinds
    if unknown := [kind for kind in kinds if kind not in makers]:
        raise names.ChaosError(f'''a storm has no fault "{unknown[0]}"; its faults are {", ".join(makers)}''')
    if "clock" in kinds:
        clock_refusal.check(cluster, "make a clock wrong")
    if cluster.foreign_programs:
        del makers["clock"]
    allowed = [kind for kind in makers if kind in kinds or not kinds]
    spare = (len(cluster.etcd_members) - 1) // 2 if keeps_quorum else len(cluster.etcd_members)

    def roll(among: Sequence[str], taken: Collection[str], members: int) -> Blow | None:
        for _ in range(TRIES_MAX if among else 0):
            blow = makers[dice.choice(among)]()
            if (
                blow
                and blow.members <= members
                and blow.machines.isdisjoint(taken)
                and not (taken and "--leader" in blow.line)
            ):
                return blow
        return None

    steps: list[Step] = []
    at_s = 0.0
    while at_s < length_s:
        if len(steps) >= STEPS_MAX:
            raise names.ChaosError(f"the storm is too long: a plan has at most {STEPS_MAX} steps")
        if (first := roll(allowed, (), spare)) is None:
            raise names.ChaosError(
                f"this cluster has no room for {', '.join(allowed)}"
                + (" without losing etcd's quorum; see --lose-quorum" if keeps_quorum else "")
            )
        is_pair = dice.random() < PAIR_CHANCE
        second = (
            roll([kind for kind in allowed if kind not in FIRST_ONLY], first.machines, spare - first.members)
            if is_pair
            else None
        )
        hold_s = min(float(dice.randint(*HOLD_S)), length_s - at_s)
        steps += [Step(tuple(blow.line.split()), at_s, hold_s) for blow in (first, second) if blow]
        at_s += hold_s + dice.randint(*CALM_S)
    return Plan(seed, tuple(steps))
