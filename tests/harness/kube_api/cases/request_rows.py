"""The rows that send any request, and show the status, the error, the warnings and chosen fields of its response.

    POST pods {name: a}       A request. `name`, `labels` and the like go into the metadata. APPLY and JSON are patches.
    GET other:pods/a -> spec  `other:` is a namespace, and `:` is all of them. After `->` come the fields to show.
    try POST ...              A dry run.
    watch 3 pods?a=b          Reads this many events.
    show a~b.*                Shows more fields of the last response. `~` is a dot in a key, and `*` is every key.
    metrics PATTERN...        Shows the samples that match and are not zero.
    may get pods/a/log        Asks the authorizers.
    as USER GROUP...          Later requests of the section impersonate this user. `header NAME VALUE` adds a header.
    reply /PATH YAML          The server at `$url` merges this into the review that it gets. A number is a status code.

The fields `@headers`, `@asked` and `@audit` have the response's headers, the requests to `$url`, and the last audit
event.
"""

import asyncio
import functools
import json
import re
import uuid
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from harness.kube_api.api_in_process import Answer
from harness.kube_api.cases.notation import expanded, value_of
from harness.kube_api.custom_resources import APPLY, MERGE
from harness.kube_api.extension_server import Asked, Behaviour, ExtensionServer, Raw, answering, encoded
from harness.kube_api.specimens import REAL_MINOR, Server, steady
from harness.processes.eventually import eventually_async
from kubette.api.kinds import Kind, KindTable
from kubette.apimachinery.merge_patch import merge_patch

_METHODS = ("GET", "HEAD", "OPTIONS", "POST", "PUT", "DELETE")
_PATCHES = {"PATCH": MERGE, "APPLY": APPLY, "JSON": "application/json-patch+json"}
_METADATA = ("name", "generateName", "labels", "annotations", "finalizers", "ownerReferences", "uid", "resourceVersion")
# These are ports, resource versions and revisions.
_VARYING = re.compile(r"(?<=:)\d{4,5}\b|(?<=current: )\d+|(?<=record \()\d+|(?<=meta: )\d+")
_USER_AGENT = "author"


@dataclass(frozen=True)
class Surroundings:
    """What stands beside the API server. `other` is the server at `$url`, and each write waits `cache_delay_s`."""

    directory: Path
    other: ExtensionServer | None
    variables: dict[str, str]
    cache_delay_s: float


class RequestRows:
    def __init__(self, server: Server, surroundings: Surroundings) -> None:
        self._server = server
        self._surroundings = surroundings
        self.headers: dict[str, list[str]] = {}
        self._last: Any = None

    def end_section(self) -> None:
        self.headers.clear()

    def last_field(self, path: str) -> Any:
        return _field(self._last, path.split("."))

    async def play(self, row: str) -> list[str]:
        return [_VARYING.sub("…", steady(line)) for line in await self._play(row)]

    async def _play(self, row: str) -> list[str]:
        word, _, rest = row.partition(" ")
        name, _, text = rest.partition(" ")
        match word:
            case "as":
                self.headers |= {"Impersonate-User": name.split(), "Impersonate-Group": text.split()}
            case "header":
                self.headers[name] = [text] if text else []
            case "reply":
                assert self._surroundings.other is not None, "the file needs the row `listen`"
                self._surroundings.other.paths[name] = replying(value_of(text))
            case "try":
                return await self._request(rest, query={"dryRun": "All"})
            case "watch":
                return await self._request(f"GET {text}", query={"watch": "1"}, events=int(name))
            case "metrics":
                await self._request("GET /metrics")
                return _samples(self._last["text"], "|".join(rest.split()))
            case "show":
                return self._shown(rest.split())
            case "may":
                return [await self._verdict(name, text)]
            case _:
                return await self._request(row)
        return []

    async def _verdict(self, verb: str, target: str) -> str:
        spec: dict[str, Any] = {"nonResourceAttributes": {"verb": verb, "path": target}}
        if not target.startswith("/"):
            kind, namespace, rest = _place(target)
            path, _, selector = rest.partition("?")
            asked = {"verb": verb, "group": kind.group, "namespace": namespace}
            asked |= zip(("resource", "name", "subresource"), path.split("/"), strict=False)
            spec = {"resourceAttributes": asked | ({"fieldSelector": {"rawSelector": selector}} if selector else {})}
        await self._request(f"POST selfsubjectaccessreviews {json.dumps({'spec': spec})}")
        status = self._last["status"]
        verdict = "yes" if status["allowed"] else "denied" if status.get("denied") else "no"
        return ": ".join(filter(None, (verdict, status.get("reason"), status.get("evaluationError"))))

    async def _request(self, row: str, **options: Any) -> list[str]:
        request, _, fields = row.partition(" -> ")
        audit_id = str(uuid.uuid4())
        asked = self._surroundings.other.asked if self._surroundings.other else []
        asked.clear()
        answer = await self._send(request, audit_id, options)
        body = answer.body if isinstance(answer.body, dict) else {"text": answer.body}
        caused = [vars(one) for one in asked if one.body or one.headers.get("User-Agent") == _USER_AGENT]
        self._last = body | {"@headers": answer.headers, "@asked": caused}
        if "@audit" in fields:
            self._last["@audit"] = await eventually_async(lambda: self._audited(audit_id))
        status = str(answer.status)
        wanted = fields.split()
        if answer.status >= 400:
            status += f" {body.get('message') or body.get('text') or 'no message'}"
            wanted = [one for one in wanted if one.startswith(("@", "details", "reason"))]
        return [status, *(f"Warning: {one}" for one in answer.warnings), *self._shown(wanted)]

    async def _send(self, request: str, audit_id: str, options: dict[str, Any]) -> Answer:
        method, target, *text = request.strip().split(" ", 2)
        assert method in _METHODS or method in _PATCHES, f"no row begins with {method}"
        answer = await self._server(
            "PATCH" if method in _PATCHES else method,
            _path(expanded(target)),
            _with_metadata(value_of(text[0])) if text else None,
            content_type=_PATCHES.get(method, "application/json"),
            **options,
            **{"Audit-Id": audit_id, "User-Agent": _USER_AGENT} | self.headers,
        )
        has_written = answer.status < 400 and method != "GET" and not options and "reviews" not in target
        if has_written and self._surroundings.cache_delay_s:
            await asyncio.sleep(self._surroundings.cache_delay_s)
        return answer

    def _shown(self, fields: list[str]) -> list[str]:
        lines = []
        for field in fields:
            value = self.last_field(field)
            if value is not None:
                lines.append(f"{field.rpartition('.')[2]}={json.dumps(steady(value), ensure_ascii=False)}")
        return lines

    def _audited(self, audit_id: str) -> Any:
        lines = (self._surroundings.directory / "audit.log").read_text().split("\n")[:-1]
        event = json.loads([line for line in lines if audit_id in line and "RequestReceived" not in line][-1])
        notes = {key: value for key, value in event.get("annotations", {}).items() if "latency" not in key}
        decision = {key: notes.pop(key) for key in list(notes) if key.startswith("authorization.")}
        return event | {"annotations": notes, "authorization": decision}


@functools.cache
def _kinds_by_resource() -> dict[str, Kind]:
    return {kind.resource: kind for kind in reversed(KindTable(REAL_MINOR).kinds) if kind.version == "v1"}


def _place(target: str) -> tuple[Kind, str, str]:
    """Return the kind, the namespace, and the path from the resource on."""
    namespace, rest, resource = re.fullmatch(r"(?:([\w-]*):)?((\w+).*)", target).groups()
    kind = _kinds_by_resource()[resource]
    return kind, "default" if namespace is None and kind.namespaced else namespace or "", rest


def _path(target: str) -> str:
    if target.startswith("/"):
        return target
    kind, namespace, rest = _place(target)
    inside = f"namespaces/{namespace}/" if namespace else ""
    return f"/{'apis' if kind.group else 'api'}/{kind.api_version}/{inside}{rest}"


def _samples(text: str, pattern: str) -> list[str]:
    found = []
    for name, labels, value in re.findall(r"^(\w+)(?:{(.*)})? (\S+)$", text, re.MULTILINE):
        sample = " ".join([name, *sorted(re.findall(r'\w+="[^",]+"', labels)), value])
        if value != "0" and re.search(pattern, sample):
            found.append(sample)
    return sorted(found)


def _with_metadata(body: Any) -> Any:
    for name in _METADATA:
        if name in body:
            body.setdefault("metadata", {})[name] = body.pop(name)
    return body


def _field(value: Any, path: list[str]) -> Any:
    if not path or value is None:
        return value
    step, *rest = path
    if isinstance(value, dict) and step == "*":
        return (
            [_field(value[key], rest) for key in sorted(value) if isinstance(value[key], dict)]
            if rest
            else sorted(value)
        )
    if not isinstance(value, list):
        return _field(value.get(step.replace("~", ".")), rest) if hasattr(value, "get") else None
    if step.isdigit():
        return _field(dict(enumerate(value)).get(int(step)), rest)
    return [_field(item, path) for item in value]


def replying(reply: Any) -> Behaviour:
    """Return what the server at `$url` does after a row `reply`."""
    if isinstance(reply, int):
        return lambda _: Raw(reply, b"ouch")
    if patch := _field(reply, ["response", "patch"]):
        reply["response"] = {"patchType": "JSONPatch"} | reply["response"] | {"patch": encoded(patch)}

    def behave(asked: Asked) -> Any:
        review = asked.body or {}
        return merge_patch(answering()(asked) if "request" in review else json.loads(json.dumps(review)), reply)

    return behave
