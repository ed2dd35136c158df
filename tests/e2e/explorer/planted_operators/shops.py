"""An operator with a bug for each check of `kubette explore --sample`. With BUGS=none it is correct."""

import json
import secrets
import time

import databases
from databases import call

IS_BUGGY = "none" not in databases.BUGS
SHOPS = "/apis/shop.example/v1/namespaces/default/shops"
CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
MIRRORS = "/api/v1/namespaces/kube-public/configmaps"


def put(collection, metadata, data):
    if not call("POST", collection, {"metadata": metadata, "data": data}):
        call("PUT", f"{collection}/{metadata['name']}", {"metadata": metadata, "data": data})


def reconcile(name):
    shop = call("GET", f"{SHOPS}/{name}")
    if shop is None:
        if not IS_BUGGY:  # The garbage collector does not look into other namespaces.
            call("DELETE", f"{MIRRORS}/{name}")
        return
    spec = shop["spec"]
    owner = {"apiVersion": "shop.example/v1", "kind": "Shop", "name": name, "uid": shop["metadata"]["uid"]}

    def owned(part):
        return {"name": f"{name}-{part}", "ownerReferences": [owner]}

    def report(phase, error=None):
        call("PATCH", f"{SHOPS}/{name}/status", {"status": {"phase": phase, "error": error}})

    if IS_BUGGY and shop.get("status", {}).get("phase") == "Failed":
        return
    if not call("GET", f"{databases.SECRETS}/{spec['secretName']}"):
        report("Failed", f"Secret {spec['secretName']} not found")
        return
    call("POST", databases.SECRETS, {"metadata": owned("admin"), "stringData": {"password": secrets.token_hex()}})
    stock = call("GET", f"{CONFIG_MAPS}/{name}-stock")
    if stock and stock["data"]["engine"] != spec["engine"]:
        report("Running", "the engine cannot be changed")
        return
    share = 100 // (spec["replicas"] if IS_BUGGY else max(1, spec["replicas"]))
    put(CONFIG_MAPS, owned("stock"), {"engine": spec["engine"], "share": str(share)})
    front = {"title": spec["title"], "floor": str(spec.get("floor"))}
    present = call("GET", f"{CONFIG_MAPS}/{name}-front")
    if not IS_BUGGY or not present or present["data"]["floor"] != front["floor"]:  # The title is overlooked.
        put(CONFIG_MAPS, owned("front"), front)
    if spec["backup"]:
        put(CONFIG_MAPS, owned("backup"), {})
    elif not IS_BUGGY:
        call("DELETE", f"{CONFIG_MAPS}/{name}-backup")
    put(MIRRORS, {"name": name, "labels": {"shop": name}}, {})
    report("Running")
    while IS_BUGGY and shop and shop["spec"]["audit"]:
        shop = call("PATCH", f"{SHOPS}/{name}/status", {"status": {"audit": secrets.token_hex()}})
        time.sleep(0.05)


def follow():
    with databases.send("GET", f"{SHOPS}?watch=true") as events:
        if not IS_BUGGY:  # No event tells of a shop that was deleted while the operator was away.
            for mirror in call("GET", f"{MIRRORS}?labelSelector=shop")["items"]:
                reconcile(mirror["metadata"]["name"])
        for event in map(json.loads, events):
            if event["type"] != "ERROR":
                reconcile(event["object"]["metadata"]["name"])


while True:
    try:
        follow()
    except OSError as error:  # On a busy computer, an exit and a restart would outlast the tests' short patience.
        print(error, flush=True)
        time.sleep(0.2)
