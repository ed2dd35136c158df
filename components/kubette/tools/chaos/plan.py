"""Pure: a plan is a list of faults with their times, read from a YAML file.

seed: 7
repeat: 2
steps:
- fault: kill etcd any          # the words of the command line; `any` is a machine that the seed chooses
  for: 10s                      # without it: until the plan's end
- fault: link cp1 / cp2 --loss=30%
  at: 15s                       # without it: when the step before is over
"""

import json
import random
import shlex
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from kubette.component_base.cli.flags import FlagError, format_duration
from kubette.component_base.configuration import config_shape
from kubette.component_base.configuration.config_shape import Between, Required, ShapeError
from kubette.machines import spec
from kubette.stdx.printable import printable
from kubette.tools.chaos import names, pod_groups, request, sides

ANY = "any"
STEPS_MAX = 100_000
SEEDS = 1 << 31
SHAPE = {
    "seed": Between(0, 2**63),
    "repeat": Between(1, STEPS_MAX),
    "steps": Required([{"fault": Required(shlex.split), "at": config_shape.duration, "for": config_shape.duration}]),
}


@dataclass(frozen=True, slots=True)
class Step:
    words: tuple[str, ...]
    at_s: float
    for_s: float

    @property
    def end_s(self) -> float:
        return round(self.at_s + self.for_s, 6)


@dataclass(frozen=True, slots=True)
class Plan:
    """A plan in which all random choices have been made."""

    seed: int
    steps: tuple[Step, ...]

    @property
    def length_s(self) -> float:
        return max((step.end_s for step in self.steps), default=0.0)


def from_document(given: object, cluster: spec.Cluster, seed: int | None, spare_seed: int) -> Plan:
    """Build a plan, or raise ShapeError. The seed is `seed`, or else the document's, or else `spare_seed`."""
    read = config_shape.decode({} if given is None else given, SHAPE)
    seed = read.get("seed", spare_seed) if seed is None else seed
    if len(read["steps"]) * read.get("repeat", 1) > STEPS_MAX:
        raise ShapeError(f"repeat: Invalid value: {read.get('repeat', 1)}: a plan has at most {STEPS_MAX} steps")
    starts = []
    length_s = 0.0
    next_s = 0.0
    for step in read["steps"]:
        starts.append(step.get("at", next_s))
        next_s = round(starts[-1] + step.get("for", 0.0), 6)
        length_s = max(length_s, next_s)
    dice = random.Random(seed)
    steps = []
    for turn in range(read.get("repeat", 1)):
        for index, (step, at_s) in enumerate(zip(read["steps"], starts, strict=True)):
            try:
                words = _chosen(step["fault"], cluster, dice)
            except (FlagError, names.ChaosError, spec.SpecError) as error:
                raise ShapeError(
                    f"steps[{index}].fault: Invalid value: {json.dumps(shlex.join(step['fault']))}: {error}"
                ) from None
            steps.append(Step(words, round(turn * length_s + at_s, 6), step.get("for", length_s - at_s)))
    return Plan(seed, tuple(sorted(steps, key=lambda step: step.at_s)))


def _chosen(words: Sequence[str], cluster: spec.Cluster, dice: random.Random) -> tuple[str, ...]:
    """Return the words of a step's fault, validated as far as is possible before the plan begins."""
    if {"-h", "--help", "--version"} & set(words):
        raise FlagError("that is not a fault")
    asked = request.parse(words)
    if asked.for_s or asked.words != tuple(words):
        raise FlagError("--for, --name and --output have no place in a step")
    among = {
        names.ETCD: cluster.etcd_members,
        **dict.fromkeys((names.API_SERVER, *names.ELECTED), cluster.servers),
    }.get(asked.target)
    named = [word for word in _machines(asked) if word != ANY]
    free = [each.name for each in among or (cluster.nodes if asked.target in names.COMPONENTS else cluster.machines)]
    free = [name for name in free if name not in names.machines(cluster, named)]
    if words.count(ANY) > len(free):
        raise names.ChaosError(f"no machine is left for {ANY}")
    picks = dice.sample(free, words.count(ANY))
    chosen = [picks.pop() if word == ANY else word for word in words]
    if asked.seed is None and (asked.verb == "link" or asked.mode == "flip"):
        chosen.append(f"--seed={dice.randrange(SEEDS)}")
    asked = request.parse(chosen)
    if asked.verb in ("partition", "link") and not any(map(pod_groups.is_group, (*asked.machines, *asked.peers))):
        sides.resolve(cluster, asked.machines, asked.peers)
    else:
        names.machines(cluster, _machines(asked))
    return tuple(chosen)


def _machines(asked: request.Request) -> list[str]:
    words = (*asked.machines, *asked.peers)
    return [word for word in words if word != names.GATEWAY and not pod_groups.is_group(word)]


def document(plan: Plan) -> dict[str, Any]:
    steps = [
        {"at": format_duration(step.at_s), "for": format_duration(step.for_s), "fault": shlex.join(step.words)}
        for step in plan.steps
    ]
    return {"seed": plan.seed, "steps": steps}


def text(plan: Plan) -> str:
    """Format the plan as YAML, with one step on each line."""
    lines = [
        f"- {{at: {step['at']}, for: {step['for']}, fault: {json.dumps(step['fault'])}}}"
        for step in document(plan)["steps"]
    ]
    return printable(f"seed: {plan.seed}", "steps:", *lines)


def timeline(plan: Plan) -> list[tuple[float, bool, list[int]]]:
    """Return (time, is a hit, steps) in order. At one moment the older faults are healed first, and together."""
    moments: dict[tuple[float, int, int], list[int]] = {}
    for index, step in enumerate(plan.steps):
        moments[step.at_s, 1, 2 * index] = [index]
        # A fault of zero duration is healed before the next one hits.
        moments.setdefault((step.end_s, 0, 0) if step.end_s > step.at_s else (step.at_s, 1, 2 * index + 1), []).append(
            index
        )
    return [(at_s, bool(phase) and order % 2 == 0, steps) for (at_s, phase, order), steps in sorted(moments.items())]
