"""Definitions of custom resources for tests, and a conversion webhook on loopback."""

import base64
import contextlib
import http.server
import json
import ssl
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import yaml

from harness.tls.pki import Authority
from kubette.apimachinery.objects import Object

CRDS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
MERGE, APPLY = "application/merge-patch+json", "application/apply-patch+yaml"
FREE = "{type: object, x-kubernetes-preserve-unknown-fields: true}"


def read(text: str) -> Any:
    """YAML, in which `x-` stands for `x-kubernetes-`."""
    return yaml.load(text.replace("x-kubernetes-", "x-").replace("x-", "x-kubernetes-"), yaml.CSafeLoader)


def version(name: str = "v1", spec: str = FREE, status: str = FREE, **more: Any) -> Object:
    """v1 is the one that is stored."""
    schema = {"type": "object", "properties": {"spec": read(spec), "status": read(status)}}
    return {"name": name, "served": True, "storage": name == "v1", "schema": {"openAPIV3Schema": schema}, **more}


def definition(group: str, *versions: Object, **more: Any) -> Object:
    """Of widgets, unless `names` are given."""
    spec = {
        "group": group,
        "scope": "Namespaced",
        "names": {"plural": "widgets", "kind": "Widget"},
        "versions": list(versions) or [version()],
        **more,
    }
    name = f"{spec['names']['plural']}.{group}"
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": name},
        "spec": spec,
    }


def widget(api_version: str, name: str = "a", **more: Any) -> Object:
    return {"apiVersion": api_version, "kind": "Widget", "metadata": {"name": name}, **more}


def widgets(api_version: str) -> str:
    return f"/apis/{api_version}/namespaces/default/widgets"


@dataclass
class Converter:
    """What v1 calls `spec.size` is `spec.count` in v2.

    `conversion` is for a definition; `spoil` is given each response before it leaves.
    """

    conversion: Object = field(default_factory=dict)
    reviews: list[Object] = field(default_factory=list)
    spoil: Callable[[Object], object] | None = None

    def answer(self, review: Object) -> Object:
        self.reviews.append(review)
        wanted = review["request"]["desiredAPIVersion"]
        renamed = {"size": "count"} if wanted.endswith("v2") else {"count": "size"}
        objects = [
            {
                **obj,
                "apiVersion": wanted,
                "spec": {renamed.get(name, name): value for name, value in (obj.get("spec") or {}).items()},
            }
            for obj in review["request"]["objects"]
        ]
        response = {"uid": review["request"]["uid"], "result": {"status": "Success"}, "convertedObjects": objects}
        if self.spoil is not None:
            self.spoil(response)
        return {"apiVersion": review["apiVersion"], "kind": review["kind"], "response": response}


def _first_object(change: Object) -> Callable[[Object], object]:
    return lambda response: response["convertedObjects"][0].update(change)


def _labelled(labels: object) -> Callable[[Object], object]:
    def spoil(response: Object) -> None:
        response["convertedObjects"][0]["metadata"]["labels"] = labels

    return spoil


# Values for `Converter.spoil`, each with words of the refusal that it causes.
SPOILED = {
    "invalid metadata.labels of type": _labelled("a"),
    "metadata.labels[a] must be a string": _labelled({"a": 1}),
    'metadata.labels: Invalid value: "_"': _labelled({"_": "a"}),
    "expected response.uid=": lambda response: response.update(uid="other"),
    "response.result.status was 'Failure', not 'Success'": lambda response: response.update(
        result={"status": "Failure"}
    ),
    "returned 0 objects, expected 1": lambda response: response.update(convertedObjects=[]),
    "invalid groupVersion": _first_object({"apiVersion": "other.test/v1"}),
    "invalid kind": _first_object({"kind": "Other"}),
    "must have the same name": _first_object({"metadata": {"name": "other"}}),
    "must have the same UID": _first_object({"metadata": {"name": "a", "namespace": "default"}}),
}


@contextlib.contextmanager
def converting(directory: Path) -> Iterator[Converter]:
    converter = Converter()

    class Handler(http.server.BaseHTTPRequestHandler):
        disable_nagle_algorithm = True

        def do_POST(self) -> None:
            body = json.dumps(
                converter.answer(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
            ).encode()
            self.send_response_only(200)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    authority = Authority(directory, "converter")
    issued = authority.issue("webhook", addresses=["127.0.0.1"])
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(issued.cert, issued.key)
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        way = {
            "url": f"https://127.0.0.1:{server.server_port}/convert",
            "caBundle": base64.b64encode(Path(authority.cert).read_bytes()).decode(),
        }
        converter.conversion = {
            "strategy": "Webhook",
            "webhook": {"clientConfig": way, "conversionReviewVersions": ["v1"]},
        }
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        try:
            yield converter
        finally:
            server.shutdown()
