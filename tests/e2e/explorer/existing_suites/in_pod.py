"""An operator for a pod. It takes its first Secret as proof of the second."""

import json
import os
import ssl
import urllib.request
from pathlib import Path

ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
BASE = f"https://{os.environ['KUBERNETES_SERVICE_HOST']}/api/v1/namespaces/{(ACCOUNT / 'namespace').read_text()}"
TLS = ssl.create_default_context(cafile=ACCOUNT / "ca.crt")


def send(method, path, body=None):
    headers = {
        "Authorization": f"Bearer {(ACCOUNT / 'token').read_text()}",
        "Content-Type": "application/merge-patch+json" if method == "PATCH" else "application/json",
    }
    request = urllib.request.Request(f"{BASE}/{path}", body and json.dumps(body).encode(), headers, method=method)
    return urllib.request.urlopen(request, context=TLS)


for event in map(json.loads, send("GET", "configmaps?watch=true&fieldSelector=metadata.name=shop")):
    if event["type"] == "ADDED":
        if not json.load(send("GET", "secrets"))["items"]:
            for name in ("admin", "replication"):
                send("POST", "secrets", {"metadata": {"name": name}})
        send("PATCH", "configmaps/shop", {"metadata": {"annotations": {"ready": "true"}}})
