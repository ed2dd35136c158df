"""Runs a plan.

A busy host can delay the faults, but their order stays the same, and each lasts at least its planned time.
"""

import random
import shlex
import time
from collections.abc import Callable, Sequence

from kubette.cluster import fault_journal
from kubette.cluster.fault_journal import Record
from kubette.component_base.configuration import config_file
from kubette.machines import spec
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools.chaos import names, plan
from kubette.tools.chaos.api import Chaos
from kubette.tools.chaos.storm import plan_storm
from kubette.tools.chaos.targets import Site

STORM_S = 60.0
SLEEP_S_MAX = 3600.0


def read(path: str, cluster: spec.Cluster, seed: int | None = None) -> plan.Plan:
    """Read a plan from a file. Raises ChaosError."""
    random_seed = random.randrange(plan.SEEDS)
    try:
        content = config_file.read_bytes(path)
        return config_file.interpret(
            content, path, lambda document: plan.from_document(document, cluster, seed, random_seed)
        )
    except config_file.ConfigFileError as error:
        raise names.ChaosError(str(error)) from error


def storm(
    cluster: spec.Cluster, seed: int | None, length_s: float, kinds: Sequence[str], keeps_quorum: bool
) -> plan.Plan:
    return plan_storm(
        cluster, random.randrange(plan.SEEDS) if seed is None else seed, length_s or STORM_S, kinds, keeps_quorum
    )


def check_whole(chaos: Chaos) -> None:
    """Check that no fault is in force and all etcd members run, because a storm relies on that. Raises ChaosError."""
    refusal = "cannot keep etcd's quorum in a storm: {}; --lose-quorum does not try"
    if held := chaos.in_force():
        raise names.ChaosError(refusal.format(f"fault {held[0]['id']} is in force (kubette chaos heal)"))
    site = Site(chaos.cluster_dir)
    members = [each.name for each in site.cluster.etcd_members]
    serving = {each.machine for each in site.components(names.ETCD, members)}
    if away := [name for name in members if name not in serving]:
        raise names.ChaosError(refusal.format(f"etcd does not run on {', '.join(away)}"))


def play(chaos: Chaos, made: plan.Plan, tell: Callable[[list[Record]], None] = lambda records: None) -> None:
    """Inject the faults of a plan, each at its time.

    Raises ChaosError at the first fault that does not hit. However it ends, its faults are healed.
    """
    began = SYSTEM_CLOCK.monotonic()
    held: dict[int, tuple[int, float]] = {}  # by step: the fault's id, and when its time is up
    healed: list[Record] = []

    def heal(indexes: Sequence[int]) -> None:
        records = chaos.heal([held[index][0] for index in indexes])
        for index in indexes:
            del held[index]
        tell(records)
        healed.extend(records)

    try:
        for at_s, is_hit, indexes in plan.timeline(made):
            due = max([began + at_s, *(held[index][1] for index in indexes if index in held)])
            while (left_s := due - SYSTEM_CLOCK.monotonic()) > 0:
                time.sleep(min(left_s, SLEEP_S_MAX))
            if not is_hit:
                heal([index for index in indexes if index in held])
                continue
            if not held:
                chaos.heal([])  # A manager that lost its lease during the last fault may have only just exited.
            step = made.steps[indexes[0]]
            try:
                records = chaos.records_of(step.words)
            except names.ChaosError as error:
                raise names.ChaosError(f"{shlex.join(step.words)}: {error}") from error
            if records[-1]["event"] != fault_journal.HEALED:
                held[indexes[0]] = records[-1]["id"], SYSTEM_CLOCK.monotonic() + step.for_s
            tell(records)
    finally:
        if held and chaos.cluster_dir.is_running():
            heal(list(held))
    for record in healed:
        chaos.wait(record["id"], timeout=0)  # An armed fault may have been healed before it could hit.
