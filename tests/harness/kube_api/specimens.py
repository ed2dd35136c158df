"""The smallest object of each kind, and responses without the values that differ from run to run."""

import re
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import yaml

from harness.kube_api import apiserver
from harness.kube_api.api_in_process import Answer
from kubette.api.kinds import KindTable
from kubette.apimachinery.objects import Object

Server = Callable[..., Awaitable[Answer]]  # as `api_in_process.Api`

REAL_MINOR = int(apiserver.REAL_RELEASE.split(".")[1])
AS_TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io"
VARYING_COLUMNS = ("Age", "Created At", "First Seen", "Last Seen", "Cluster-IP")
_OBJECTS = Path(__file__).parents[2] / "unit" / "kube_apiserver" / "smallest_objects.yaml"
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
        self.subresources = table.subresources(kind)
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
        """Send a dry run in one of `WAYS` or to a subresource. The way `table` gets the stored object."""
        query = {"dryRun": "All", "fieldManager": "judge"}
        if way == "table":
            answer = await server("GET", self.path, Accept=AS_TABLE)
            return Answer(answer.status, {"columns": columns(answer.body)}, answer.headers)
        if way == "create":
            return await server("POST", self.collection, sent, query=query)
        path = self.path if way in _PATCHES else f"{self.path}/{way}"
        return await server(
            "PATCH", path, sent, content_type=f"application/{_PATCHES.get(way, _PATCHES['merge'])}", query=query
        )


def load(minor: int) -> dict[str, Specimen]:
    """Return the specimens of a release by names such as `apps/v1 Deployment`."""
    table = KindTable(minor)
    served = {(kind.api_version, kind.kind) for kind in table.kinds}
    objects = yaml.load(_OBJECTS.read_text(), yaml.CSafeLoader)
    return {
        f"{obj['apiVersion']} {obj['kind']}": Specimen(obj, table)
        for obj in objects
        if (obj["apiVersion"], obj["kind"]) in served
    }


def columns(table: Object) -> str:
    """Return the columns of a table with their types and the cells of its first row."""
    shown = []
    # upstream has cells without a column
    for column, cell in zip(table["columnDefinitions"], table["rows"][0]["cells"], strict=False):
        varies = column["name"] in VARYING_COLUMNS
        shown.append(f"{column['name']}{'*' * column['priority']}:{column['type']}" + ("" if varies else f"={cell}"))
    return " | ".join(shown)


def steady(value: Any) -> Any:
    """Return a value without its parts that are empty or differ from run to run."""
    if isinstance(value, dict):
        found = {name: steady(value[name]) for name in sorted(value.keys() - _OF_THE_RUN)}
        return {name: item for name, item in found.items() if item not in (None, "", [], {})}
    if isinstance(value, list):
        return [steady(item) for item in value]
    return _DRAWN.sub("…", value) if isinstance(value, str) else value
