"""A webhook as operators ship it: a pod behind a Service, with its certificate in a Secret."""

import base64
from pathlib import Path

import pytest

from harness.kube_api.extension_server import rule
from harness.processes.eventually import eventually
from harness.processes.kubectl import Kubectl
from harness.tls.pki import Authority

SERVER = """
import http.server, json, ssl
class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        asked = review.pop("request")
        review["response"] = {"uid": asked["uid"], "allowed": asked["object"]["command"] != ["sh"], "status": \
{"message": "no shells"}}
        body = json.dumps(review).encode()
        self.wfile.write(b"HTTP/1.0 200 OK\\r\\nContent-Length: %d\\r\\n\\r\\n%b" % (len(body), body))
server, context = http.server.HTTPServer(("", 8443), Handler), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain("/tls/tls.crt", "/tls/tls.key")
server.socket = context.wrap_socket(server.socket, server_side=True)
server.serve_forever()
"""


@pytest.mark.style("kubeadm")
def test_a_webhook_behind_a_service_decides_on_exec(kubectl: Kubectl, tmp_path: Path) -> None:
    authority = Authority(tmp_path, "webhooks")
    issued = authority.issue("guard", names=[f"guard.{kubectl.namespace}.svc"])
    kubectl("create", "secret", "tls", "guard", f"--cert={issued.cert}", f"--key={issued.key}")
    container = {
        "name": "a",
        "image": "python",
        "command": ["python3", "-c", SERVER],
        "volumeMounts": [{"name": "tls", "mountPath": "/tls"}],
    }
    pod = {
        "containers": [container],
        "volumes": [{"name": "tls", "secret": {"secretName": "guard"}}],
        "terminationGracePeriodSeconds": 0,
    }
    way = {
        "service": {"namespace": kubectl.namespace, "name": "guard"},
        "caBundle": base64.b64encode(Path(authority.cert).read_bytes()).decode(),
    }
    hook = {
        "name": "guard.example.com",
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
        "clientConfig": way,
        "rules": [rule("pods/exec")],
    }
    hook["namespaceSelector"] = {"matchLabels": {"kubernetes.io/metadata.name": kubectl.namespace}}
    metadata = {"name": "guard", "labels": {"app": "guard"}}
    kubectl.apply(
        {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": pod},
        {
            "apiVersion": "admissionregistration.k8s.io/v1",
            "kind": "ValidatingWebhookConfiguration",
            "metadata": metadata,
            "webhooks": [hook],
        },
    )
    try:
        kubectl("expose", "pod", "guard", "--port=443", "--target-port=8443")
        kubectl.wait("condition=Ready", "pod/guard")
        eventually(lambda: kubectl("exec", "guard", "--", "echo", "let in") == "let in\n")
        assert 'admission webhook "guard.example.com" denied the request: no shells' in kubectl.refused(
            "exec", "guard", "--", "sh"
        )
    finally:
        kubectl("delete", "validatingwebhookconfiguration", "guard")
