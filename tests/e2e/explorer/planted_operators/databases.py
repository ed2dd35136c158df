"""The work of the operators. A Database has two Secrets, an optional backup, and an entry in another namespace.

The variable BUGS plants any of the bugs `crash`, `stale` and `missed`. Without it, the operators are correct.
"""

import base64
import json
import os
import secrets
import ssl
import tempfile
import urllib.error
import urllib.request
from pathlib import Path

import yaml

BUGS = os.environ.get("BUGS", "").split(",")
DATABASES = "/apis/shop.example/v1/namespaces/default/databases"
SECRETS = "/api/v1/namespaces/default/secrets"
BACKUPS = "/api/v1/namespaces/default/configmaps"
ENTRIES = "/api/v1/namespaces/kube-public/configmaps"

CONFIG = yaml.safe_load(Path(os.environ["KUBECONFIG"]).read_text())
CLUSTER = CONFIG["clusters"][0]["cluster"]
USER = CONFIG["users"][0]["user"]
TLS = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
TLS.load_verify_locations(cadata=base64.b64decode(CLUSTER["certificate-authority-data"]).decode())
with tempfile.NamedTemporaryFile(buffering=0) as pair:
    pair.write(base64.b64decode(USER["client-certificate-data"]) + base64.b64decode(USER["client-key-data"]))
    TLS.load_cert_chain(pair.name)
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=TLS))


def send(method, path, body=None):
    headers = {"Content-Type": "application/merge-patch+json" if method == "PATCH" else "application/json"}
    data = body and json.dumps(body).encode()
    return OPENER.open(urllib.request.Request(CLUSTER["server"] + path, data, headers, method=method))


def call(method, path, body=None):
    """Return None for an object that is missing or exists already."""
    try:
        with send(method, path, body) as response:
            return json.load(response)
    except urllib.error.HTTPError as error:
        if error.code not in (404, 409):
            raise
        return None


def reconcile(name):
    # A cache is cheaper to ask, but its answer may be older than what this operator did before its restart.
    database = call("GET", f"{DATABASES}/{name}{'?resourceVersion=0' if 'stale' in BUGS else ''}")
    if database is None or "deletionTimestamp" in database["metadata"]:
        return
    owner = {"apiVersion": "shop.example/v1", "kind": "Database", "name": name, "uid": database["metadata"]["uid"]}

    def owned(part):
        return {"metadata": {"name": f"{name}-{part}", "ownerReferences": [owner]}}

    if "crash" not in BUGS or not call("GET", f"{SECRETS}/{name}-admin"):  # The first Secret is no proof of the second.
        for part in ("admin", "replication"):
            call("POST", SECRETS, {**owned(part), "stringData": {"password": secrets.token_hex()}})
    if database["spec"]["backup"]:
        call("POST", BACKUPS, owned("backup"))
    else:
        call("DELETE", f"{BACKUPS}/{name}-backup")
    call("POST", ENTRIES, {"metadata": {"name": name, "labels": {"entry": "true"}}})
    call("PATCH", f"{DATABASES}/{name}/status", {"status": {"backup": database["spec"]["backup"]}})


def remove_entry(name):
    if not call("GET", f"{DATABASES}/{name}"):
        call("DELETE", f"{ENTRIES}/{name}")
