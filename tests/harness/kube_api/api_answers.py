"""Questions to an API server about the smallest object of each kind, and its answers without what differs from run to
run.

`answers.txt` has, below the name of a kind, questions (a way, and what is changed of that object) and below each,
indented, what upstream's server said. Only its 500 for a patch that does not fit its type stands there as 400
(docs/api.md).
"""

import json
import re
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import yaml

from harness.kube_api.api_in_process import Answer
from kubette.api.kinds import KindTable
from kubette.apimachinery import patch
from kubette.apimachinery.objects import Object

Server = Callable[..., Awaitable[Answer]]  # as `api_in_process.Api`

_FOLDER = Path(__file__).parents[2] / "unit" / "kube_apiserver"
ANSWERS = _FOLDER / "kinds" / "answers.txt"
GATED_ANSWERS = ANSWERS.with_name("gated_answers.txt")
GATES = (
    "--feature-gates=DRAConsumableCapacity=true,DRADeviceBindingConditions=true,DRADeviceTaints=true,"
    "DRAPartitionableDevices=true"
)
_PATCHES = {"merge": "merge-patch+json", "strategic": "strategic-merge-patch+json", "apply": "apply-patch+yaml"}
WAYS = ("create", *_PATCHES)
_OF_THE_RUN = {
    "uid",
    "resourceVersion",
    "creationTimestamp",
    "managedFields",
    "clusterIP",
    "clusterIPs",
    "nodePort",
    "lastTransitionTime",
    "lastPhaseTransitionTime",
}
# Uids, generated names, and the stored object as the error of a merge patch quotes it.
_DRAWN = re.compile(
    r'[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|(?<=kube-api-access-)\w{5}|(?<=patch: Invalid value: )"\{.*\}"'
)


class Specimen:
    """The smallest object of a kind."""

    def __init__(self, obj: Object, table: KindTable) -> None:
        self.kind = kind = next(
            one for one in table.kinds if (one.api_version, one.kind) == (obj["apiVersion"], obj["kind"])
        )
        # Two versions of one kind lie in one place.
        self.obj = {"metadata": {"name": "a" if kind.gv == kind.stored_gv else "b"}} | obj
        self.collection = (
            f"/{'apis' if kind.group else 'api'}/{kind.api_version}/{'namespaces/default/' if kind.namespaced else ''}"
            f"{kind.resource}"
        )
        self.path = f"{self.collection}/{self.obj['metadata']['name']}"

    async def store(self, server: Server) -> None:
        answer = await server("POST", self.collection, self.obj, query={"fieldManager": "author"})
        assert answer.status == 201, answer.body

    async def remove(self, server: Server) -> None:
        """So that no quota or limit of it is in the way of the next kind."""
        await server("DELETE", self.path)

    async def ask(self, server: Server, way: str, sent: Object) -> Answer:
        """Only `given` changes something: the status.

        A way that is none of `WAYS`, nor that or `table`, is a subresource.
        """
        query = {"dryRun": "All", "fieldManager": "judge"}
        if way == "table":
            answer = await server("GET", self.path, Accept="application/json;as=Table;v=v1;g=meta.k8s.io")
            return Answer(answer.status, _printed(answer.body), answer.headers)
        if way == "given":
            return await server("PATCH", f"{self.path}/status", sent, content_type=f"application/{_PATCHES['merge']}")
        if way == "create":
            return await server("POST", self.collection, sent, query=query)
        path = self.path if way in _PATCHES else f"{self.path}/{way}"
        return await server(
            "PATCH", path, sent, content_type=f"application/{_PATCHES.get(way, _PATCHES['merge'])}", query=query
        )


def specimens(minor: int) -> dict[str, Specimen]:
    """By `apps/v1 Deployment`."""
    table = KindTable(minor)
    served = {(kind.api_version, kind.kind) for kind in table.kinds}
    objects = yaml.safe_load((_FOLDER / "smallest_objects.yaml").read_text())
    return {
        f"{obj['apiVersion']} {obj['kind']}": Specimen(obj, table)
        for obj in objects
        if (obj["apiVersion"], obj["kind"]) in served
    }


def _printed(table: Object) -> Object:
    shown = []
    # upstream has cells without a column
    for column, cell in zip(table["columnDefinitions"], table["rows"][0]["cells"], strict=False):
        varies = column["name"] in ("Age", "Created At", "First Seen", "Last Seen", "Cluster-IP")
        shown.append(f"{column['name']}{'*' * column['priority']}:{column['type']}" + ("" if varies else f"={cell}"))
    return {"columns": " | ".join(shown)}


def steady(value: Any) -> Any:
    """Also without what is empty."""
    if isinstance(value, dict):
        found = {name: steady(value[name]) for name in sorted(value.keys() - _OF_THE_RUN)}
        return {name: item for name, item in found.items() if item not in (None, "", [], {})}
    if isinstance(value, list):
        return [steady(item) for item in value]
    return _DRAWN.sub("…", value) if isinstance(value, str) else value


def beyond(got: Any, sent: Any) -> Any:
    """What is otherwise in the first; null is what it lacks."""
    if isinstance(got, dict) and isinstance(sent, dict):
        return {
            name: beyond(got.get(name), sent.get(name))
            for name in sorted(got.keys() | sent.keys())
            if got.get(name) != sent.get(name)
        }
    return got


def recorded(file: Path = ANSWERS) -> dict[str, list[str]]:
    """Its lines by kind."""
    return {lines[0]: lines[1:] for lines in map(str.splitlines, file.read_text().split("\n\n"))}


async def answered(server: Server, specimen: Specimen, lines: list[str]) -> list[str]:
    """The questions of these lines with this server's answers.

    Of an object that is taken, what the server made otherwise than it was asked.
    """
    out, stored = [], None
    for question in (line for line in lines if not line.startswith(" ")):
        way, _, text = question.partition(" ")
        change = yaml.safe_load(text) or {}
        if way != "create" and stored is None:
            await specimen.store(server)
            stored = (await server("GET", specimen.path)).body
        answer = await specimen.ask(
            server, way, patch.merge_patch(specimen.obj, change) if way in ("create", "apply") else change
        )
        body = steady(answer.body)
        if answer.status >= 400 or way == "table":
            said = body.get("message") or body["columns"]
        else:
            said = json.dumps(
                beyond(body, steady(patch.merge_patch(stored or specimen.obj, change))), ensure_ascii=False
            )
        stored = answer.body if way == "given" else stored
        out += [
            question,
            *(f"  {line}" for line in f"{answer.status} {said}".splitlines()),
            *(f"  Warning: {one}" for one in answer.warnings),
        ]
    await specimen.remove(server)
    return out
