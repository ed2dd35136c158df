"""An operator that makes the numbered pods of each Cache, and opens the readiness gate of any pod."""

import json
import os
import ssl
import time
import urllib.request
from pathlib import Path

ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
GATE = "example.com/registered"


def call(context: ssl.SSLContext, method: str, path: str, body: object = None) -> dict:
    headers = {
        "Authorization": f"Bearer {(ACCOUNT / 'token').read_text()}",
        "Content-Type": "application/strategic-merge-patch+json" if method == "PATCH" else "application/json",
    }
    data = json.dumps(body).encode() if body else None
    url = f"https://{os.environ['KUBERNETES_SERVICE_HOST']}{path}"
    with urllib.request.urlopen(
        urllib.request.Request(url, data, headers, method=method), timeout=10, context=context
    ) as response:
        return json.load(response)


def open_gate(context: ssl.SSLContext, pod: dict) -> None:
    true = {each["type"] for each in pod["status"].get("conditions", []) if each["status"] == "True"}
    if pod["spec"].get("readinessGates") and "ContainersReady" in true and GATE not in true:
        path = "/api/v1/namespaces/{namespace}/pods/{name}/status".format_map(pod["metadata"])
        call(context, "PATCH", path, {"status": {"conditions": [{"type": GATE, "status": "True"}]}})


def make_members(context: ssl.SSLContext, cache: dict, existing: set[str]) -> None:
    metadata = cache["metadata"]
    owner = {"apiVersion": "example.com/v1", "kind": "Cache", "name": metadata["name"], "uid": metadata["uid"]}
    for index in range(cache["spec"]["size"]):
        name = f"{metadata['name']}-{index}"
        if name not in existing:
            own = {"name": name, "labels": metadata["labels"], "ownerReferences": [{**owner, "controller": True}]}
            pod = {"metadata": own, "spec": cache["spec"]["member"]}
            call(context, "POST", f"/api/v1/namespaces/{metadata['namespace']}/pods", pod)


def main() -> None:
    context = ssl.create_default_context(cafile=ACCOUNT / "ca.crt")
    while True:
        try:
            pods = call(context, "GET", "/api/v1/pods?labelSelector=environment")["items"]
            for pod in pods:
                open_gate(context, pod)
            for cache in call(context, "GET", "/apis/example.com/v1/caches")["items"]:
                make_members(context, cache, {pod["metadata"]["name"] for pod in pods})
        except OSError as error:
            print(error, flush=True)
        time.sleep(2)


if __name__ == "__main__":
    main()
