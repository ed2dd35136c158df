"""Plays the transcripts in `unit/kube_apiserver/transcripts/` on any API server.

A file has a server of its own, and its sections build on each other. A section has a title and these rows:

    flag --a=b                A flag of the server. `file NAME YAML` adds a line of JSON to the file `$dir/NAME`.
    POST pods {name: a}       A request. `name`, `labels` and the like go into the metadata. APPLY and JSON are patches.
    GET other:pods/a -> spec  `other:` is a namespace, and `:` is all of them. After `->` come the fields to show.
    try POST ...              A dry run.
    given POST ...            A request that must succeed. Its response is not shown.
    until TEXT GET ...        Repeats the request until the response has the text.
    watch 3 pods?a=b          Reads this many events.
    show a~b.*                Shows more fields of the last response. `~` is a dot in a key, and `*` is every key.
    metrics PATTERN...        Shows the samples that match and are not zero.
    may get pods/a/log        Asks the authorizers.
    as USER GROUP...          Later requests of the section impersonate this user. `header NAME VALUE` adds a header.
    let NAME TEXT             `$NAME` then stands for the text. `save NAME FIELD` takes it from the last response.
    reply /PATH YAML          The server at `$url` merges this into the review that it gets. A number is a status code.

`((a|b))` repeats a row for each alternative, and ` ; ` separates steps in a row. The fields `@headers`, `@asked`
and `@audit` have the response's headers, the requests to `$url`, and the last audit event. The YAML has the
repetitions of `request_tables`, and the last of two equal keys counts.

Below each request is the response of upstream's server. Lines that begin with `?` are known differences, and no test
demands them. `scripts/test --long tests/component/test_api_transcripts.py --rewrite` writes the responses.
"""

import asyncio
import itertools
import json
import re
import string
import uuid
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from unittest import mock

import aiohttp
import yaml

from harness.kube_api import api_in_process, apiserver, auth_servers, extension_server, request_tables
from harness.kube_api.api_answers import steady
from harness.kube_api.api_in_process import Answer
from harness.kube_api.custom_resources import APPLY, MERGE
from harness.kube_api.extension_server import Asked, Behaviour, ExtensionServer, Raw, answering, encoded
from harness.kube_api.request_tables import expanded, load
from harness.processes.eventually import eventually_async
from kubette.api.kinds import KindTable
from kubette.apimachinery.patch import merge_patch

Response = list[tuple[str, str]]  # Each line comes with the alternatives that led to it.

_PATCHES = {"PATCH": MERGE, "APPLY": APPLY, "JSON": "application/json-patch+json"}
_METADATA = ("name", "generateName", "labels", "annotations", "finalizers", "ownerReferences", "uid", "resourceVersion")
_ALTERNATIVES = re.compile(r"\(\((.*?)\)\)")
_VARYING = re.compile(r"\d{4}-\d\d-\d\dT[\d:.]+Z|(?<=:)\d{4,5}\b|(?<=current: )\d+|(?<=record \()\d+|(?<=meta: )\d+")


def files() -> list[Path]:
    return sorted(request_tables.FOLDER.with_name("transcripts").glob("*.txt"))


async def on_kubette(file: Path, directory: Path) -> list[Response]:
    release = mock.patch.dict("os.environ", KUBETTE_KUBERNETES_VERSION=apiserver.REAL_RELEASE)
    with release, extension_server.running(directory) as other:
        player = Player(file, directory, other)
        async with api_in_process.running(directory, player.flags) as api:
            return await player.play(api.url)


def differences(file: Path, responses: list[Response]) -> str:
    """Return the rows whose responses are not those of the file."""
    found = []
    for (row, lines), response in zip(itertools.chain(*load(file).values()), responses, strict=True):
        tolerated = set(_pairs([line.partition(": ")[2] for line in lines if line.startswith("? ")]))
        wanted = list(_pairs([line for line in lines if not line.startswith("? ")]))
        wrong = _lines("missing: ", [pair for pair in wanted if pair not in response])
        wrong += _lines("unexpected: ", [pair for pair in response if pair not in wanted and pair not in tolerated])
        if wrong:
            found += [row, *wrong]
    return "\n".join(found)


def rewrite(file: Path, upstream: list[Response], kubette: list[Response]) -> None:
    responses = zip(upstream, kubette, strict=True)
    lines = []
    for title, rows in load(file).items():
        lines.append(title)
        for row, _ in rows:
            theirs, ours = next(responses)
            lines += [row, *_lines("", [pair for pair in theirs if pair in ours])]
            lines += _lines("? upstream: ", [pair for pair in theirs if pair not in ours])
            lines += _lines("? kubette: ", [pair for pair in ours if pair not in theirs])
        lines.append("")
    file.write_text("\n".join(lines))


def _lines(mark: str, response: Response) -> list[str]:
    labels: dict[str, list[str]] = {}
    for label, text in response:
        labels.setdefault(text, []).append(label)
    return [
        f"  {mark}{' | '.join(some)} => {text}" if any(some) else f"  {mark}{text}" for text, some in labels.items()
    ]


def _pairs(lines: list[str]) -> Iterator[tuple[str, str]]:
    for line in lines:
        labels, _, text = line.rpartition(" => ")
        for label in labels.split(" | "):
            yield label, text


class Player:
    """Plays one file on a server that was started with `flags`."""

    def __init__(self, file: Path, directory: Path, other: ExtensionServer, cache_delay_s: float = 0.0) -> None:
        self._sections = list(load(file).values())
        self._directory = directory
        self._other = other
        self._cache_delay_s = cache_delay_s
        self._kinds = {kind.resource: kind for kind in reversed(KindTable(34).kinds) if kind.version == "v1"}
        self._headers: dict[str, list[str]] = {}
        self._last: Any = None
        client = other.authority.issue("client")
        self._variables = {
            "dir": str(directory),
            "url": other.url,
            "port": str(other.server_port),
            "closed": other.nobody["url"],
            "ca": other.ca_bundle,
            "cert": client.cert,
            "key": client.key,
            "kubeconfig": str(auth_servers.webhook_kubeconfig(directory, other, "backend", _replying({}))),
        }
        self.flags = []
        for row, _ in self._sections[0]:
            match self._filled(row).split(" ", 2):
                case ["flag", flag]:
                    self.flags.append(flag)
                case ["file", name, text]:
                    with (directory / name).open("a") as content:
                        print(json.dumps(_read(text)), file=content)

    async def play(self, url: str) -> list[Response]:
        responses = []
        connector = aiohttp.TCPConnector(ssl=False)
        async with aiohttp.ClientSession(url, connector=connector, timeout=aiohttp.ClientTimeout(60)) as self._session:
            for rows in self._sections:
                self._headers = {"Authorization": [f"Bearer {apiserver.TOKEN}"], "User-Agent": ["author"]}
                responses += [await self._play_alternatives(row) for row, _ in rows]
        return responses

    def _filled(self, row: str) -> str:
        return string.Template(row).safe_substitute(self._variables)

    async def _play_alternatives(self, row: str) -> Response:
        parts = _ALTERNATIVES.split(row)
        response = []
        for chosen in itertools.product(*(part.split("|") for part in parts[1::2])):
            parts[1::2] = chosen
            label = " ".join(one.strip(", ") or "-" for one in chosen)
            for step in "".join(parts).split(" ; "):
                for line in await self._play_row(self._filled(step)):
                    response.append((label, " ".join(_VARYING.sub("…", steady(line)).split())))
        return response

    async def _play_row(self, row: str) -> list[str]:
        word, _, rest = row.partition(" ")
        name, _, text = rest.partition(" ")
        match word:
            case "flag" | "file":
                pass
            case "let":
                self._variables[name] = text
            case "save":
                self._variables[name] = str(_field(self._last, text.split(".")))
            case "as":
                self._headers |= {"Impersonate-User": name.split(), "Impersonate-Group": text.split()}
            case "header":
                self._headers[name] = [text] if text else []
            case "reply":
                self._other.paths[name] = _replying(_read(text))
            case "given":
                lines = await self._request(rest)
                assert lines[0].startswith("20"), (row, lines)
            case "try":
                return await self._request(rest, dryRun="All")
            case "until":
                return await eventually_async(lambda: self._request(text), lambda lines: name in str(lines))
            case "watch":
                return await self._request(f"GET {text}", int(name), watch="1")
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

    def _place(self, target: str) -> tuple[Any, str, str]:
        """Return the kind, the namespace, and the path from the resource on."""
        namespace, rest, resource = re.fullmatch(r"(?:([\w-]*):)?((\w+).*)", target).groups()
        kind = self._kinds[resource]
        return kind, "default" if namespace is None and kind.namespaced else namespace or "", rest

    def _path(self, target: str) -> str:
        if target.startswith("/"):
            return target
        kind, namespace, rest = self._place(target)
        inside = f"namespaces/{namespace}/" if namespace else ""
        return f"/{'apis' if kind.group else 'api'}/{kind.api_version}/{inside}{rest}"

    async def _verdict(self, verb: str, target: str) -> str:
        spec: dict[str, Any] = {"nonResourceAttributes": {"verb": verb, "path": target}}
        if not target.startswith("/"):
            kind, namespace, rest = self._place(target)
            path, _, selector = rest.partition("?")
            asked = {"verb": verb, "group": kind.group, "namespace": namespace}
            asked |= zip(("resource", "name", "subresource"), path.split("/"), strict=False)
            spec = {"resourceAttributes": asked | ({"fieldSelector": {"rawSelector": selector}} if selector else {})}
        await self._request(f"POST selfsubjectaccessreviews {json.dumps({'spec': spec})}")
        status = self._last["status"]
        verdict = "yes" if status["allowed"] else "denied" if status.get("denied") else "no"
        return ": ".join(filter(None, (verdict, status.get("reason"), status.get("evaluationError"))))

    async def _request(self, row: str, events: int = 0, **query: str) -> list[str]:
        request, _, fields = row.partition(" -> ")
        method, target, *text = request.strip().split(" ", 2)
        audit_id = str(uuid.uuid4())
        named = {"Content-Type": [_PATCHES.get(method, "application/json")], "Audit-Id": [audit_id]} | self._headers
        self._other.asked.clear()
        async with self._session.request(
            "PATCH" if method in _PATCHES else method,
            self._path(expanded(target)),
            params=query,
            data=json.dumps(_with_metadata(_read(text[0]))) if text else None,
            headers=[(name, value) for name, values in named.items() for value in values],
            allow_redirects=False,
        ) as response:
            if events and response.ok:
                body = {"events": [json.loads(await response.content.readline()) for _ in range(events)]}
            else:
                content = await response.text(errors="replace")
                body = json.loads(content) if content.startswith("{") else {"text": content}
        if self._cache_delay_s and response.ok and method != "GET" and not query and "reviews" not in target:
            await asyncio.sleep(self._cache_delay_s)  # Nothing tells when upstream's informers have seen a write.
        asked = [vars(one) for one in self._other.asked if one.body or one.headers.get("User-Agent") == "author"]
        self._last = body | {"@headers": response.headers, "@asked": asked}
        if "@audit" in fields:
            self._last["@audit"] = await eventually_async(lambda: self._audited(audit_id))
        lines = [str(response.status)]
        if not response.ok:
            lines.append(body.get("message") or body.get("text") or "no message")
        lines += [f"Warning: {one}" for one in Answer(response.status, body, response.headers).warnings]
        wanted = [one for one in fields.split() if response.ok or one.startswith(("@", "details", "reason"))]
        return lines + self._shown(wanted)

    def _shown(self, fields: list[str]) -> list[str]:
        lines = []
        for field in fields:
            value = _field(self._last, field.split("."))
            if value is not None:
                lines.append(f"{field.rpartition('.')[2]}={json.dumps(steady(value), ensure_ascii=False)}")
        return lines

    def _audited(self, audit_id: str) -> Any:
        lines = (self._directory / "audit.log").read_text().split("\n")[:-1]
        event = json.loads([line for line in lines if audit_id in line and "RequestReceived" not in line][-1])
        notes = {key: value for key, value in event.get("annotations", {}).items() if "latency" not in key}
        decision = {key: notes.pop(key) for key in list(notes) if key.startswith("authorization.")}
        return event | {"annotations": notes, "authorization": decision}


def _read(text: str) -> Any:
    return yaml.load(expanded(text), yaml.CSafeLoader)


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


def _replying(reply: Any) -> Behaviour:
    if isinstance(reply, int):
        return lambda _: Raw(reply, b"ouch")
    if patch := _field(reply, ["response", "patch"]):
        reply["response"] = {"patchType": "JSONPatch"} | reply["response"] | {"patch": encoded(patch)}

    def behave(asked: Asked) -> Any:
        review = asked.body or {}
        return merge_patch(answering()(asked) if "request" in review else json.loads(json.dumps(review)), reply)

    return behave
