"""The rows that change the smallest object of a kind. A change is YAML, which is merged into the object.

    kind v1 Pod       Starts from the smallest object of this kind, for the rest of the section.
    define VERSIONS   Starts from a custom `Widget`, or redefines it. Each item has the arguments of
                      `custom_resources.version`. After `in v2`, the requests use that version.
    at spec.ports.0   Later changes apply to this place. Responses show it as `~`.
    with CHANGE       Later rows start from the changed object.
    create CHANGE     Creates the object in a dry run.
    store CHANGE      Creates the object, in place of the one that was stored before.
    patch CHANGE      Patches the stored object in a dry run. So does the name of a subresource, such as `status`.
    apply:NAME CHANGE Applies the object as this manager in a dry run.
    strategic PATCH   Sends a strategic merge patch in a dry run. So does `json` with a JSON patch.
    patch! CHANGE     With `!`, a write is no dry run.
    print create ...  Asks for the response as a table.
    table             Gets the stored object as a table, with the type of each column. `*` marks those of `-o wide`.
    select a=b        Counts the objects that match a field selector.
    owners            Shows the managed fields of the stored object.
    delete            Deletes the stored object, which a finalizer may hold.

A response has the first words of each cause of a refusal, or else the warnings and what the server has changed beyond
the kind's usual defaults. These lines are sorted, because upstream finds many of them by walking Go maps, whose order
is random. Two rows show more for the rest of the section:

    detail causes     Shows all words of each cause and warning.
    detail all        Shows the usual defaults too, and a refusal's whole message and the warnings in their order.
"""

import functools
import itertools
import json
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Any

from harness.kube_api import custom_resources, specimens
from harness.kube_api.api_in_process import Answer
from harness.kube_api.cases.notation import value_of
from harness.kube_api.custom_resources import APPLY, CRDS, MERGE
from harness.kube_api.specimens import AS_TABLE, VARYING_COLUMNS, Server, steady
from harness.processes.eventually import eventually_async
from kubette.apimachinery.codec import clone
from kubette.apimachinery.merge_patch import merge_patch
from kubette.apimachinery.objects import Object

_PATCHES = {"json": "application/json-patch+json", "strategic": "application/strategic-merge-patch+json"}
_SUBRESOURCES = ("status", "scale", "resize", "approval", "ephemeralcontainers")
_WRITES = ("create", "store", "patch", "apply", *_PATCHES, *_SUBRESOURCES)
WORDS = ("kind", "define", "in", "at", "with", "detail", "table", "select", "owners", "delete", *_WRITES)
# These are ages, the groups of widgets, node ports, and the numbers that upstream gives to the types of CEL rules.
_VARYING = re.compile(r"\b\d\dy\b|g\d+\.example|(?<=[: ])3[012]\d{3}\b|(?<=selfType)\d+")
_WORDS_SHOWN = 14
_VALUE_LENGTH_MAX = 40
_specimens = functools.cache(specimens.load)


@dataclass
class _Subject:
    """What the rows of one section work on."""

    base: Object = field(default_factory=dict)
    collection: str = ""
    group: str = ""  # Only a widget has one.
    place: list[str] = field(default_factory=list)
    detail: str = ""
    defaulted: Object | None = None
    stored: Object | None = None

    @property
    def path(self) -> str:
        return f"{self.collection}/{(self.stored or self.base)['metadata']['name']}"


class ObjectRows:
    """`masked` hides the values in a text that differ from run to run."""

    def __init__(self, server: Server, masked: Callable[[str], str]) -> None:
        self._server = server
        self._masked = masked
        self._subject = _Subject()
        self._numbers = itertools.count()

    async def end_section(self) -> None:
        await self._remove()
        self._subject = _Subject()

    async def play(self, row: str) -> list[str]:
        return [_VARYING.sub("…", line) for line in await self._play(row)]

    async def _play(self, row: str) -> list[str]:
        subject = self._subject
        word, _, text = row.removeprefix("print ").partition(" ")
        match word:
            case "kind":
                specimen = _specimens(specimens.REAL_MINOR)[text]
                self._start_from(specimen.obj, specimen.collection)
            case "define":
                await self._define(value_of(text))
            case "in":
                self._use_version(text)
            case "at":
                subject.place = text.split(".") if text else []
            case "with":
                self._start_from(_changed(subject.base, subject.place, value_of(text)), subject.collection)
            case "detail":
                assert text in ("causes", "all"), row
                subject.detail = text
            case "delete":
                await self._server("DELETE", subject.path)
                subject.stored = (await self._server("GET", subject.path)).body
            case "owners":
                entries = (subject.stored or {})["metadata"].get("managedFields", ())
                return sorted(f"{one['manager']} {json.dumps(one['fieldsV1'], sort_keys=True)}" for one in entries)
            case "select":
                answer = await self._server("GET", subject.collection, query={"fieldSelector": text})
                return [answer.body.get("message") or f"{len(answer.body['items'])} found"]
            case "table":
                answer = await self._server("GET", subject.path, Accept=AS_TABLE)
                return [f"{answer.status} {specimens.columns(answer.body)}", *_warnings(answer)]
            case _:
                return await self._write(word, value_of(text), is_printed=row.startswith("print "))
        return []

    async def _remove(self) -> None:
        subject = self._subject
        if subject.stored is None:
            return
        if subject.stored["metadata"].get("finalizers"):
            await self._server("PATCH", subject.path, {"metadata": {"finalizers": None}}, content_type=MERGE)
        # Some kinds orphan their pods by default, and would wait for a garbage collector that does not run.
        await self._server("DELETE", subject.path, query={"gracePeriodSeconds": "0", "propagationPolicy": "Background"})
        subject.stored = None

    def _start_from(self, base: Object, collection: str) -> None:
        self._subject.base = base
        self._subject.collection = collection
        self._subject.defaulted = None

    def _use_version(self, name: str) -> None:
        api_version = f"{self._subject.group}/{name}"
        self._start_from(custom_resources.widget(api_version), custom_resources.widgets(api_version))

    async def _define(self, versions: list[Object]) -> None:
        subject = self._subject
        is_new = not subject.group
        if is_new:
            subject.group = f"g{next(self._numbers):03}.example"
        # A new warning shows that the new versions are served.
        mark = f"definition {next(self._numbers)}."
        marked = []
        for one in versions:
            schemas = {part: json.dumps(one[part], ensure_ascii=False) for part in ("spec", "status") if part in one}
            marked.append(custom_resources.version(**one | schemas, deprecated=True, deprecationWarning=mark))
        crd = custom_resources.definition(subject.group, *marked)
        path = f"{CRDS}/widgets.{subject.group}"
        if is_new:
            answer = await self._server("POST", CRDS, crd)
        else:
            answer = await self._server("PATCH", path, crd, content_type=MERGE)
        assert answer.status < 300, answer.body
        self._use_version("v1")
        await eventually_async(lambda: self._server("GET", subject.collection), lambda got: mark in got.warnings)
        if is_new:
            # Upstream holds back every POST for two seconds while a definition is new.
            aged = {"op": "replace", "path": "/status/conditions/1/lastTransitionTime", "value": "2001-01-01T00:00:00Z"}
            await self._server("PATCH", f"{path}/status", [aged], content_type=_PATCHES["json"])

    async def _write(self, word: str, change: Any, is_printed: bool) -> list[str]:
        lasts = word == "store" or word.endswith("!")
        way, _, manager = word.removesuffix("!").partition(":")
        query = {"fieldManager": manager or "author"} | ({} if lasts else {"dryRun": "All"})
        send = functools.partial(self._server, query=query, Accept=AS_TABLE if is_printed else "application/json")
        if way == "store":
            await self._remove()
        answer, expected = await self._send(send, way, change)
        if answer.status >= 400:
            return self._refusal(answer)
        if lasts:
            self._subject.stored = answer.body
        if is_printed:
            return [cells(answer.body)]
        warnings = [self._shortened(one) for one in _warnings(answer)]
        made = [self._relative(one) for one in self._made(steady(answer.body), steady(expected), "")]
        return [str(answer.status), *(warnings if self._subject.detail == "all" else sorted(warnings)), *sorted(made)]

    async def _send(self, send: Server, way: str, change: Any) -> tuple[Answer, Any]:
        """Return the response, and the object that it would have if the server changed nothing by itself."""
        subject = self._subject
        if way in ("create", "store", "apply"):
            expected = _changed(await self._with_defaults(), subject.place, change)
            sent = _changed(subject.base, subject.place, change)
            if way == "apply":
                return await send("PATCH", subject.path, sent, content_type=APPLY), expected
            return await send("POST", subject.collection, sent), expected
        if way in _PATCHES:
            sent = _changed({}, subject.place, change) if way == "strategic" and subject.place else change
            return await send("PATCH", subject.path, sent, content_type=_PATCHES[way]), subject.stored
        before = {} if way == "scale" else subject.stored or {}
        expected = _changed(before, subject.place, change)
        # A merge patch cannot address a place in a list, so it repeats the list.
        sent = _beyond(expected, before) if subject.place else change
        path = subject.path if way == "patch" else f"{subject.path}/{way}"
        return await send("PATCH", path, sent, content_type=MERGE), expected

    async def _with_defaults(self) -> Object:
        """Return the base as the server would store it, so that each row shows only its own effects."""
        subject = self._subject
        if subject.detail == "all":
            return subject.base
        if subject.defaulted is None:
            answer = await self._server("POST", subject.collection, subject.base, query={"dryRun": "All"})
            if answer.status != 201:
                return subject.base
            subject.defaulted = answer.body
        return subject.defaulted

    def _refusal(self, answer: Answer) -> list[str]:
        causes = answer.body.get("details", {}).get("causes")
        if self._subject.detail == "all":
            return [f"{answer.status} {answer.body['message']}", *_warnings(answer)]
        if not causes:
            return [f"{answer.status} {answer.body['message']}"]
        lines = []
        for cause in causes:
            message = cause["message"] if self._subject.detail else _without_large_value(cause["message"])
            lines.append(self._shortened(f"{cause.get('field', '')}: {message}"))
        return [str(answer.status), *sorted(lines)]

    def _relative(self, line: str) -> str:
        place = re.sub(r"\.(\d+)", r"[\1]", ".".join(self._subject.place))
        line = line.replace("spec.validation.openAPIV3Schema", "SCHEMA").replace("x-kubernetes-", "x-")
        return re.sub(rf"(?<![\w.]){re.escape(place)}(?!\w)", "~", line) if place else line

    def _shortened(self, line: str) -> str:
        if self._subject.detail:
            return self._relative(line)
        words = self._relative(line).partition("\n")[0].split()
        return " ".join(words[:_WORDS_SHOWN])[:200]

    def _made(self, got: Any, sent: Any, path: str) -> Iterator[str]:
        if got == sent:
            return
        if isinstance(got, dict) and isinstance(sent, dict):
            for name in got.keys() | sent.keys():
                yield from self._made(got.get(name), sent.get(name), f"{path}.{name}")
        elif isinstance(got, list) and isinstance(sent, list) and len(got) == len(sent):
            for index, pair in enumerate(zip(got, sent, strict=True)):
                yield from self._made(*pair, f"{path}[{index}]")
        elif _VARYING.sub("", self._masked(repr(got))) != _VARYING.sub("", self._masked(repr(sent))):
            yield f"{path[1:]} = {json.dumps(got, ensure_ascii=False)}"


def cells(table: Object) -> str:
    pairs = zip(table["columnDefinitions"], table["rows"][0]["cells"], strict=False)
    return " | ".join(f"{column['name']}={cell}" for column, cell in pairs if column["name"] not in VARYING_COLUMNS)


def _warnings(answer: Answer) -> list[str]:
    return [f"Warning: {one}" for one in answer.warnings if not one.startswith("definition ")]


def _beyond(got: Any, sent: Any) -> Any:
    """Return the merge patch that turns `sent` into `got`."""
    if not (isinstance(got, dict) and isinstance(sent, dict)):
        return got
    changed = [name for name in sorted(got.keys() | sent.keys()) if got.get(name) != sent.get(name)]
    return {name: _beyond(got.get(name), sent.get(name)) for name in changed}


def _changed(value: Any, place: list[str], change: Any) -> Any:
    if not place:
        return change if value is None else merge_patch(clone(value), change)
    step, *rest = place
    if step.isdigit():
        items = list(value or [None])
        items[int(step)] = _changed(items[int(step)], rest, change)
        return items
    value = value or {}
    return value | {step: _changed(value.get(step), rest, change)}


def _without_large_value(message: str) -> str:
    reason, _, rest = message.partition(": ")
    try:
        value, end = json.JSONDecoder().raw_decode(rest)
    except ValueError:
        return message
    return f"{reason}: …{rest[end:]}" if end > _VALUE_LENGTH_MAX or isinstance(value, dict) else message
