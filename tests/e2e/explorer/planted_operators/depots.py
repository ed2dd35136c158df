"""An operator with a StatefulSet and a Deployment. The variable BUGS plants any of the bugs below.

    silent     The status does not say that the API refuses a change of the claim template.
    paused     A priority pauses the Deployment for ever.
    account    A service account stays in the Deployment after its removal.
    size       A change of the disk's size never reaches the ConfigMap. The default size is 2Gi.
    selector   The labels go into the Deployment's selector, and the status does not say that the API refuses a change.
    declines   They go there too, but it leaves such a change alone, and its status says so. That is no bug.
    merges     A label stays on the ConfigMap after its removal.
    deep       It exits when a deeply nested field is set.
    panics     Two colours make it log the panics of a Go program that was built in a directory `src`.

Its status names a leader, which is another one if a request has ever failed. That is no bug.
"""

import json
import time
import urllib.error

import databases
from databases import BUGS, call

DEPOTS = "/apis/shop.example/v1/namespaces/default/depots"
CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
WORKLOADS = "/apis/apps/v1/namespaces/default"
PANIC = """ERROR Observed a panic: runtime error: invalid memory address or nil pointer dereference
panic()
\t/usr/local/go/src/runtime/panic.go:860 +0x50
shop.example/depots/paint.mix()
\t/build/src/depots/paint/{colour}.go:11 +0x50
metrics.example/counting.Handler.func1()
\t/build/go/pkg/mod/metrics.example/counting@v1.0.0/handler.go:72 +0x50"""
leader = "first"


def put(collection, obj):
    if not call("POST", collection, obj):
        call("PUT", f"{collection}/{obj['metadata']['name']}", obj)


def workload(metadata, pod, **more):
    labels = {"app": metadata["name"]}
    containers = [{"name": "main", "image": "depot"}]
    template = {"metadata": {"labels": labels}, "spec": {**pod, "containers": containers}}
    return {
        "metadata": metadata,
        "spec": {"replicas": 0, "selector": {"matchLabels": labels}, "template": template, **more},
    }


def put_deployment(metadata, pod, labels):
    """Return what the status must say, if anything."""
    present = (call("GET", f"{WORKLOADS}/deployments/{metadata['name']}") or workload(metadata, {}))["spec"]
    is_paused = "paused" in BUGS and ("priority" in pod or present.get("paused", False))
    if "account" in BUGS:
        pod = {"serviceAccountName": present["template"]["spec"].get("serviceAccountName"), **pod}
    wanted = workload(metadata, pod, paused=is_paused)
    if "selector" in BUGS or "declines" in BUGS:
        wanted["spec"]["selector"]["matchLabels"].update(labels)  # The template has the same map.
    if "declines" in BUGS and "strategy" in present and present["selector"] != wanted["spec"]["selector"]:
        return "the Deployment's selector cannot be changed"
    try:
        put(f"{WORKLOADS}/deployments", wanted)
    except urllib.error.HTTPError as refusal:
        if refusal.code != 422 or "selector" not in BUGS:
            raise
    return None


def reconcile(name):
    depot = call("GET", f"{DEPOTS}/{name}")
    if depot is None:
        return
    spec = depot["spec"]
    owner = {"apiVersion": "shop.example/v1", "kind": "Depot", "name": name, "uid": depot["metadata"]["uid"]}
    metadata = {"name": name, "ownerReferences": [owner]}
    if "panics" in BUGS and "colour" in spec:
        print(PANIC.format(colour=spec["colour"]), flush=True)
    if "deep" in BUGS and "last" in str(spec.get("deep")):
        raise KeyError("last")
    labels = spec.get("labels", {})
    settings = {"metadata": {**metadata, "labels": labels}, "data": {"size": spec.get("diskSize", "2Gi")}}
    if "size" in BUGS:
        call("POST", CONFIG_MAPS, settings)
    elif "merges" in BUGS:
        if not call("POST", CONFIG_MAPS, settings):
            call("PATCH", f"{CONFIG_MAPS}/{name}", settings)
    else:
        put(CONFIG_MAPS, settings)
    error = put_deployment(metadata, spec.get("template", {}).get("spec", {}), labels)
    try:
        put(f"{WORKLOADS}/statefulsets", workload(metadata, {}, volumeClaimTemplates=spec.get("volumeClaimTemplates")))
    except urllib.error.HTTPError as refusal:
        if refusal.code != 422:
            raise
        error = None if "silent" in BUGS else json.load(refusal)["message"]
    call("PATCH", f"{DEPOTS}/{name}/status", {"status": {"leader": leader, "error": error}})


while True:
    try:
        with databases.send("GET", f"{DEPOTS}?watch=true") as events:
            for event in map(json.loads, events):
                if event["type"] != "ERROR":
                    reconcile(event["object"]["metadata"]["name"])
    except OSError as failure:
        print(failure, flush=True)
        leader = "second"
        time.sleep(0.2)
