"""Behaves as a Go test with envtest does. The test and its controller share one process and one user agent."""

import base64
import contextlib
import json
import os
import select
import socket
import subprocess
import sys
import threading
import time
import urllib.error
from pathlib import Path

import databases

from kubette.component_base.crypto import self_signed


def start_api_server():
    """Start the program that the environment names, with a certificate of the suite's own, and wait for it."""
    certificate, key = self_signed.make(["127.0.0.1"])
    Path("apiserver.crt").write_bytes(certificate)
    Path("apiserver.key").write_bytes(key)
    Path("ca.crt").write_bytes(base64.b64decode(databases.CLUSTER["certificate-authority-data"]))
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    flags = ["--cert-dir=.", "--client-ca-file=ca.crt", f"--secure-port={port}"]
    flags += ["--disable-admission-plugins=ServiceAccount", "--audit-log-path=-"]
    server = subprocess.Popen([os.environ["TEST_ASSET_KUBE_APISERVER"], *flags], process_group=0)
    databases.TLS.load_verify_locations("apiserver.crt")
    databases.CLUSTER["server"] = f"https://127.0.0.1:{port}"
    while server.poll() is None:
        with contextlib.suppress(OSError), databases.send("GET", "/healthz"):
            return
        time.sleep(0.1)
    sys.exit("the API server has ended")


databases.OPENER.addheaders = [("User-Agent", "shop.test/v0.0.0 (linux/amd64) kubernetes/$Format")]
CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
PODS = "/api/v1/namespaces/default/pods"


def reconcile(shop):
    metadata = shop["metadata"]
    owner = {"apiVersion": "v1", "kind": "ConfigMap", "name": metadata["name"], "uid": metadata["uid"]}
    if not databases.call("GET", f"{databases.SECRETS}/admin"):  # The first Secret is no proof of the second.
        for name in ("admin", "replication"):
            databases.call("POST", databases.SECRETS, {"metadata": {"name": name, "ownerReferences": [owner]}})
    metadata["annotations"] = {"ready": "true"}
    databases.call("PUT", f"{CONFIG_MAPS}/{metadata['name']}", shop)


def control(events):
    # As upstream, a bookmark ends the initial state. It comes first if the watch begins before the ConfigMap exists.
    event = next(each for each in map(json.loads, events) if each["type"] != "BOOKMARK")
    assert event["type"] == "ADDED", event
    shop = event["object"]
    while True:
        with contextlib.suppress(urllib.error.HTTPError):
            reconcile(shop)
            events.read()


def wait_for_call_of_webhook():
    """A TLS handshake that arrives here is proof enough that the API server can reach the host's loopback."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        rule = {"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"]}
        webhook = {
            "name": "shop.example.com",
            "clientConfig": {"url": f"https://127.0.0.1:{listener.getsockname()[1]}/"},
            "rules": [rule],
            "sideEffects": "None",
            "admissionReviewVersions": ["v1"],
            "failurePolicy": "Ignore",
            "timeoutSeconds": 1,
        }
        configuration = {"metadata": {"name": "shop"}, "webhooks": [webhook]}
        databases.call("POST", "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations", configuration)
        pod = {"metadata": {"name": "probe"}, "spec": {"containers": [{"name": "a", "image": "a"}]}}
        while not select.select([listener], [], [], 0.2)[0]:
            databases.call("POST", f"{PODS}?dryRun=All", pod)


if "--own-server" not in sys.argv:
    start_api_server()
elif os.environ.get("USE_EXISTING_CLUSTER") != "true":
    sys.exit(subprocess.call([os.environ["TEST_ASSET_ETCD"]]))
assert not databases.call("GET", "/api/v1/nodes")["items"]
wait_for_call_of_webhook()
watch = databases.send("GET", f"{CONFIG_MAPS}?watch=true&allowWatchBookmarks=true")
controller = threading.Thread(target=control, args=[watch], daemon=True)
controller.start()
databases.call("POST", CONFIG_MAPS, {"metadata": {"name": "shop"}})
while "annotations" not in databases.call("GET", f"{CONFIG_MAPS}/shop")["metadata"]:
    if not controller.is_alive():
        sys.exit("the controller has failed")
    time.sleep(0.1)
databases.call("POST", databases.SECRETS, {"metadata": {"name": "of-the-test"}})
