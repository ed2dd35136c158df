"""Plays sequences of writes on our API server and on upstream's, and compares what each step has done.

A manager's time counts whole seconds, so a needless write shows only if the steps are more than a second apart. All
sequences take each step together, and so share the waits.
"""

import asyncio
import json
import random
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from harness.kube_api import custom_resources, extension_server
from harness.kube_api.api_in_process import Answer
from harness.kube_api.custom_resources import APPLY, MERGE
from harness.kube_api.specimens import Server, Specimen, steady
from judging.comparison import SHOWN_MAX
from judging.differences import Difference
from judging.sequences import steps, subjects
from judging.sequences.steps import Step
from kubette.apimachinery import field_set
from kubette.apimachinery.objects import Object
from kubette.apimachinery.schema import Schemas

_PAUSE_S = 1.1
_PATCHES = {"apply": APPLY, "force": APPLY, "merge": MERGE, "strategic": "application/strategic-merge-patch+json"}
# These kinds are drawn more often, because they are what people apply.
_WEIGHTS = {subjects.CUSTOM_KIND: 6, "Deployment": 6, "Service": 4, "StatefulSet": 3, "Pod": 3, "Secret": 2}


@dataclass
class Result:
    """`outcomes` counts the steps on which both servers agree. A sequence ends at its first difference."""

    count: int
    outcomes: Counter[str] = field(default_factory=Counter)
    differences: list[Difference] = field(default_factory=list)

    def __str__(self) -> str:
        outcomes = ", ".join(f"{count} {outcome}" for outcome, count in self.outcomes.most_common())
        return f"{self.count - len(self.differences)} of {self.count} sequences agree. Their steps: {outcomes}."


class Player:
    """Takes the steps of one sequence on one server."""

    def __init__(self, server: Server, first: Step) -> None:
        self._server = server
        self._name = first.body["metadata"]["name"]
        self._path = f"{first.collection}/{self._name}"
        self._metadata: Object = {}
        self.refusal = ""

    async def take(self, step: Step) -> tuple[str, set[str]]:
        """Return the step's outcome in a word, and the facts on which the servers must agree."""
        self.refusal = ""
        answer = await self._send(step)
        facts = {f"code {answer.status}"}
        if answer.status == 409:
            return "conflicting", facts | {answer.body["message"]}
        if answer.status >= 400:
            # The request tables compare the wording of refusals.
            self.refusal = answer.body["message"]
            return "refused", facts
        obj = (await self._server("GET", self._path)).body
        before = self._metadata
        self._metadata = obj["metadata"]
        outcome = "unchanged" if before.get("resourceVersion") == self._metadata["resourceVersion"] else "written"
        return outcome, facts | {outcome, *_owners(self._metadata, before), *_values(steady(obj), "")}

    async def _send(self, step: Step) -> Answer:
        query = {"fieldManager": step.manager}
        path = f"{step.collection}/{self._name}/{step.subresource}".rstrip("/")
        if step.way == "create":
            return await self._server("POST", step.collection, step.body, query=query)
        if step.way == "force":
            query["force"] = "true"
        if step.way in _PATCHES:
            return await self._server("PATCH", path, step.body, content_type=_PATCHES[step.way], query=query)
        base = {"metadata": {"resourceVersion": self._metadata.get("resourceVersion")}}
        if step.way == "edit" and self._metadata:
            base = (await self._server("GET", path)).body
        return await self._server("PUT", path, subjects.merged(base, step.body), query=query)


def _owners(metadata: Object, before: Object) -> Iterator[str]:
    old_times = {entry.get("time") for entry in before.get("managedFields", ())}
    for index, entry in enumerate(metadata.get("managedFields", ())):
        manager = f"{entry['manager']} {entry['operation']} {entry['apiVersion']} /{entry.get('subresource', '')}"
        yield f"manager {index} is {manager}"
        if "time" in entry:
            yield f"{manager} has {'an old' if entry['time'] in old_times else 'a new'} time"
        for path in field_set.paths(field_set.from_wire(entry["fieldsV1"])):
            yield f"{manager} owns {steady(path)}"


def _values(value: object, path: str) -> Iterator[str]:
    if isinstance(value, dict):
        for name, item in value.items():
            yield from _values(item, f"{path}.{name}")
    elif isinstance(value, list):
        for index, item in enumerate(value):
            yield from _values(item, f"{path}[{index}]")
    else:
        yield f"{path} = {json.dumps(value)}"


async def play(servers: Sequence[Server], sequences: Sequence[Sequence[Step]]) -> Result:
    """Play sequences of equal length. Our server comes first."""
    result = Result(len(sequences))
    running = {}
    for number, sequence in enumerate(sequences):
        running[number] = [Player(server, sequence[0]) for server in servers]
    for index in range(len(sequences[0])):
        await asyncio.sleep(_PAUSE_S)
        for number, players in list(running.items()):
            taken = sequences[number][: index + 1]
            (_, ours), (outcome, real) = await asyncio.gather(*(player.take(taken[-1]) for player in players))
            if ours == real:
                result.outcomes[outcome] += 1
            else:
                result.differences.append(_difference(taken, players, ours, real))
                del running[number]
    return result


def _difference(taken: Sequence[Step], players: Sequence[Player], ours: set[str], real: set[str]) -> Difference:
    texts = []
    for player, facts in zip(players, (ours - real, real - ours), strict=True):
        # If only one server has accepted the step, its whole object would be listed.
        codes = [fact for fact in facts if fact.startswith("code 2")]
        texts.append(f"{'; '.join(codes or sorted(facts, reverse=True))} {player.refusal}".strip())
    request = "\n    ".join([f"sequence {taken[0].body['kind']}", *map(str, taken)])
    shown = f"{request}\n  ours {texts[0][: 2 * SHOWN_MAX]}\n  real {texts[1][: 2 * SHOWN_MAX]}"
    return Difference("sequence", request, texts[0], texts[1], shown)


async def compare(
    servers: Sequence[Server],
    specimens: Sequence[Specimen],
    has_custom_kinds: bool,
    schemas: Schemas,
    rng: random.Random,
    count: int,
    folder: Path,
) -> Result:
    """Draw sequences and play them. The objects stay behind, so this is the last use of the servers."""
    with custom_resources.converting(folder) as converter, extension_server.running(folder) as webhooks:
        by_kind: dict[str, list[subjects.Version]] = {}
        for specimen in specimens:
            by_kind.setdefault(specimen.kind.kind, []).append(await subjects.built_in(servers, specimen, schemas))
        kinds = list(by_kind.values())
        if has_custom_kinds:
            kinds += await subjects.custom(servers, schemas, converter.conversion)
        choices = []
        for versions in kinds:
            found = [await subjects.subject(servers[1], version, rng) for version in versions]
            choices += [found] * _WEIGHTS.get(versions[0].smallest["kind"], 1)
        await _register_webhook(servers, webhooks)
        return await play(servers, [steps.sequence(rng, rng.choice(choices), f"s{number}") for number in range(count)])


async def _register_webhook(servers: Sequence[Server], webhooks: extension_server.ExtensionServer) -> None:
    """Let a webhook overwrite the label `mutate`, and set a label that managers also use."""
    patch = [extension_server.add(f"/metadata/labels/{name}", "mutated") for name in ("mutate", "tier")]
    hook = webhooks.webhook(
        "labels",
        extension_server.patching(*patch),
        extension_server.rule("*", group="*"),
        objectSelector={"matchLabels": {"mutate": "yes"}},
    )
    for server in servers:
        path = "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations"
        answer = await server("POST", path, {"metadata": {"name": "labels"}, "webhooks": [hook]})
        assert answer.status == 201, answer.body
