"""Dialogues with an etcd member: text files of requests, each followed by its indented response.

    flags --max-txn-ops=3        Starts the member, or stops it and starts it again.
    KV/Put key: "k"              A gRPC call in protobuf's text format. `@2` in a response is the header's revision.
    open Watch/Watch             Opens a stream, on which `send MESSAGE` and `read` act.
    PUT /v2/keys/k value=1       An HTTP request. With `peer` before it, it goes to the peer port.
    header Origin: http://a      A header for the next request.
    as NAME, as NAME:PASSWORD    Later requests carry this user's last token, or basic authentication.
    metrics PATTERN              The samples whose names match, except for gRPC's many zeros.

`$SELF`, `$CLUSTER` and `$ADDED` are the IDs of the member, its cluster and the member added last (lower case: in hex).
`$CLIENT` and `$PEER` are its addresses, and nothing listens at `$VACANT1` and `$VACANT2`.
`<x*100>` stands for a hundred times `x`.
"""

import base64
import contextlib
import http.client
import queue
import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import grpc
from google.protobuf import message_factory, text_format

from harness.processes.ports import free_ports
from kubette.etcd_api import health_pb2, reflection_pb2, rpc_pb2, v3election_pb2, v3lock_pb2

DIRECTORY = Path(__file__).parents[2] / "unit/etcd/dialogues"
TIMEOUT_S = 20.0
_SERVICES = {
    name: service
    for module in (rpc_pb2, v3election_pb2, v3lock_pb2, health_pb2, reflection_pb2)
    for name, service in module.DESCRIPTOR.services_by_name.items()
}
# These responses have no revision in some releases.
_WITHOUT_REVISION = re.compile("Member|Alarm|Defragment|MoveLeader|Snapshot")
# What differs between runs or releases.
_MASKS = (
    (r'"(cluster_id|member_id)":\s?"?[$\w]+"?,\s?|,\s?"raft_term":\s?"?\d+"?', ""),
    (r'"(expiration|startTime|uptime)":"[^"]*"', r'"\1":TIME'),
    (r'("ttl":|\bTTL: )(49\d\d|50[0-5]\d)\b', r"\g<1>5000"),
    (r" hash_revision: \d+", ""),
    (r'token: "[^"]+"', "token: TOKEN"),
    (r"\b(dbSize|dbSizeInUse|raftIndex|raftTerm|raftAppliedIndex): \d+", r"\1: N"),
)


@dataclass
class Run:
    """The requests between a start of the member and its stop, each with its line number and its response."""

    flags: list[str]
    steps: list[tuple[int, str, list[str]]] = field(default_factory=list)


def names(folder: str = "*") -> list[str]:
    return sorted(f"{path.parent.name}/{path.stem}" for path in DIRECTORY.glob(f"{folder}/*.txt"))


def read(name: str) -> list[Run]:
    runs: list[Run] = []
    for number, line in enumerate((DIRECTORY / f"{name}.txt").read_text("utf-8").splitlines(), 1):
        if line.startswith("flags"):
            runs.append(Run(line.split()[1:]))
        elif line.startswith(" "):
            runs[-1].steps[-1][2].append(line.strip())
        elif line and not line.startswith("#"):
            runs[-1].steps.append((number, line, []))
    return runs


class Client:
    """Talks to one member. Its calls block."""

    def __init__(self, url: str, peer_url: str) -> None:
        self._address = url.removeprefix("http://")
        self._peer_address = peer_url.removeprefix("http://")
        self._channel: grpc.Channel | None = None
        self._vacant_ports = free_ports(2)
        self._user = ""
        self._tokens: dict[str, str] = {}
        self._headers: dict[str, str] = {}
        self._requests: queue.SimpleQueue[bytes | None] = queue.SimpleQueue()
        self._method: Any = None
        self._responses: Any = None
        self.ids: dict[str, int] = {}

    def close(self) -> None:
        self._requests.put(None)
        if self._channel is not None:
            self._channel.close()
        self._channel = None

    def play(self, run: Run) -> None:
        """Fail at the first response that differs, because the later ones depend on it."""
        for number, line, expected in run.steps:
            said = self.say(line)
            assert said == " ".join(expected), f"line {number}: {line}\nexpected: {' '.join(expected)}\ngot: {said}"

    def say(self, line: str) -> str:
        """Send a request, and return its response on one line."""
        line = re.sub(r"<x\*(\d+)>", lambda found: "x" * int(found[1]), line)
        for name, value in self._aliases():
            line = line.replace(name, value)
        try:
            said = self._say(line)
        except grpc.RpcError as error:
            said = f"{error.code().name}: {error.details()}"
        said = re.sub("x{20,}", lambda found: f"<x*{len(found[0])}>", said)
        for name, value in self._aliases():
            said = said.replace(value, name)
        for pattern, replacement in _MASKS:
            said = re.sub(pattern, replacement, said)
        return " ".join(said.split())

    def _aliases(self) -> Iterator[tuple[str, str]]:
        yield "$CLIENT", self._address
        yield "$PEER", self._peer_address
        for number, port in enumerate(self._vacant_ports, 1):
            yield f"$VACANT{number}", f"127.0.0.1:{port}"
        for name, number in self.ids.items():
            yield f"${name}", str(number)
            yield f"${name.lower()}", f"{number:x}"

    def _say(self, line: str) -> str:
        word, _, rest = line.partition(" ")
        match word:
            case "as":
                self._user = rest
            case "header":
                name, value = rest.split(": ")
                self._headers[name] = value
            case "open":
                self._open(rest)
            case "send":
                self._send(rest)
            case "read":
                return self._read()
            case "metrics":
                samples = self._fetch(self._address, "GET", "/metrics")[1].splitlines()
                samples = [each for each in samples if not re.fullmatch("grpc_server_.* 0", each)]
                return " ".join(
                    sorted(_with_sorted_labels(each) for each in samples if re.match(rf"({rest})[ {{]", each))
                )
            case "peer":
                return self._http(self._peer_address, rest)
            case _:
                return self._call(word, rest) if "/" in word else self._http(self._address, line)
        return ""

    def _fetch(self, address: str, method: str, path: str, body: str = "") -> tuple[http.client.HTTPResponse, str]:
        headers = {"Content-Type": "application/json" if body[:1] in "{[" else "application/x-www-form-urlencoded"}
        if ":" in self._user:
            headers["Authorization"] = f"Basic {base64.b64encode(self._user.encode()).decode()}"
        elif self._user in self._tokens:
            headers["Authorization"] = self._tokens[self._user]
        headers |= self._headers
        self._headers = {}
        with contextlib.closing(http.client.HTTPConnection(address, timeout=TIMEOUT_S)) as connection:
            connection.request(method, path, body.encode() or None, headers)
            with connection.getresponse() as response:
                is_endless = path in ("/v3/watch", "/v3/election/observe")
                return response, (response.readline() if is_endless else response.read()).decode()

    def _http(self, address: str, line: str) -> str:
        shown = ["Allow", "X-Etcd-Index", *(["Access-Control-Allow-Origin"] if "Origin" in self._headers else [])]
        response, body = self._fetch(address, *line.split(" ", 2))
        if response.status == 301:  # Go redirects to the clean form of a path, which we serve at once.
            response, body = self._fetch(address, "GET", response.headers["Location"])
        if added := response.status == 201 and re.match(r'{"id":"(\w+)"', body):
            self.ids["ADDED"] = int(added[1], 16)
        headers = [f"{name}={response.headers[name]}" for name in shown if name in response.headers]
        kind = "json" if response.headers["Content-Type"] == "application/json" else ""
        cluster = "cluster-id" if "X-Etcd-Cluster-Id" in response.headers and response.status < 300 else ""
        return " ".join([str(response.status), kind, cluster, *headers, body.replace("\n", "\\n")])

    def _stub(self, name: str, kind: str, request: object) -> Any:
        if self._channel is None:
            options = [("grpc.use_local_subchannel_pool", 1), ("grpc.enable_http_proxy", 0)]
            self._channel = grpc.insecure_channel(self._address, options)
        metadata = self._headers | ({"token": self._tokens[self._user]} if self._user in self._tokens else {})
        self._headers = {}
        method = _method(name)
        stub = getattr(self._channel, kind)(f"/{method.containing_service.full_name}/{method.name}")
        return stub(request, timeout=TIMEOUT_S, metadata=list(metadata.items()))

    def _call(self, name: str, text: str) -> str:
        method = _method(name)
        request = _request(method, text)
        if method.server_streaming:
            responses = self._stub(name, "stream_stream", iter([request.SerializeToString()]))
            data = next(responses)
            responses.cancel()
        else:
            data = self._stub(name, "unary_unary", request.SerializeToString())
        if name == "Auth/Authenticate":
            self._user = request.name
            self._tokens[request.name] = rpc_pb2.AuthenticateResponse.FromString(data).token
        return self._shown(method, data)

    def _open(self, name: str) -> None:
        self._requests.put(None)
        self._requests = queue.SimpleQueue()
        self._method = _method(name)
        self._responses = self._stub(name, "stream_stream", iter(self._requests.get, None))

    def _send(self, text: str) -> None:
        self._requests.put(_request(self._method, text).SerializeToString())
        if not self._method.client_streaming:
            self._requests.put(None)

    def _read(self) -> str:
        return self._shown(self._method, next(self._responses))

    def _shown(self, method: Any, data: bytes) -> str:
        response: Any = message_factory.GetMessageClass(method.output_type).FromString(data)
        head = "OK"
        if hasattr(response, "header"):
            if response.header.member_id:
                self.ids["SELF"] = response.header.member_id
                self.ids["CLUSTER"] = response.header.cluster_id
            if not _WITHOUT_REVISION.match(method.name):
                head = f"@{response.header.revision}"
            response.ClearField("header")
        if method.name == "MemberAdd":
            self.ids["ADDED"] = response.member.ID
        if hasattr(response, "members"):
            response.members.sort(key=lambda member: (member.name, list(member.peerURLs)))
        return f"{head} {text_format.MessageToString(response, as_one_line=True)}"


def _with_sorted_labels(sample: str) -> str:
    return re.sub("(?<={).*(?=})", lambda found: ",".join(sorted(found[0].split(","))), sample)


def _method(name: str) -> Any:
    service, method = name.split("/")
    return _SERVICES[service].methods_by_name[method]


def _request(method: Any, text: str) -> Any:
    return text_format.Parse(text, message_factory.GetMessageClass(method.input_type)())
