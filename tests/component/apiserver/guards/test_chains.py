"""The API server judges the chains of clients and of webhooks as upstream's does, and follows its file of CAs."""

import base64
import contextlib
import http.server
import json
import ssl
import threading
from pathlib import Path

import pytest

from harness.kube_api.guarded import CORE
from harness.processes.eventually import eventually
from harness.tls import shapes

pytestmark = pytest.mark.slow

WEBHOOKS = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations"


def test_clients_are_judged_by_the_cas_that_the_file_has_now(api, tmp_path):
    every = shapes.write(tmp_path)
    file = Path(api.clients.cert)
    original = file.read_bytes()

    def names():
        return {label: api.name_of(certificate=shape) for label, shape in every.items()}

    assert set(names().values()) == {401}
    file.write_bytes(original + b"".join(Path(shape.trust).read_bytes() for shape in every.values()))
    eventually(names, {label: 401 if shape.refusal else shape.user for label, shape in every.items()}.__eq__)
    for shape in every.values():
        assert shape.refusal in api.server.log()
    file.write_bytes(original)
    eventually(names, lambda found: set(found.values()) == {401})


class Allowing(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        review["response"] = {"uid": review.pop("request")["uid"], "allowed": True, "warnings": ["asked"]}
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(review).encode())


@contextlib.contextmanager
def webhook(shape):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(shape.cert, shape.key)
    with http.server.HTTPServer(("127.0.0.1", 0), Allowing) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        yield f"https://127.0.0.1:{server.server_port}/"
        server.shutdown()


def outcome(api, label):
    """Return why a write past a shape's webhook fails, "asked" if it passes, or nothing before the webhook is known."""
    answer = api("POST", f"{CORE}/configmaps?dryRun=All", {"metadata": {"name": label, "labels": {"shape": label}}})
    return answer.headers.get("Warning", "") if answer.status == 201 else answer.body["message"]


def test_webhooks_are_judged_by_their_bundles(api, tmp_path):
    for label, shape in shapes.write(tmp_path).items():
        with webhook(shape) as url:
            hook = {
                "name": "allow.example.test",
                "sideEffects": "None",
                "admissionReviewVersions": ["v1"],
                "objectSelector": {"matchLabels": {"shape": label}},
                "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["*"], "resources": ["configmaps"]}],
                "clientConfig": {"url": url, "caBundle": base64.b64encode(Path(shape.trust).read_bytes()).decode()},
            }
            api.create(WEBHOOKS, {"metadata": {"name": label}, "webhooks": [hook]})
            assert (shape.refusal or "asked") in eventually(lambda label=label: outcome(api, label)), label
