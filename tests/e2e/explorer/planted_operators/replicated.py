"""An operator whose Database also has a StatefulSet on hollow nodes. Each member needs three seconds to start."""

import json
import queue
import threading
import time

import databases

SETS = "/apis/apps/v1/namespaces/default/statefulsets"
changed = queue.SimpleQueue()


def follow(path):
    while True:
        try:
            with databases.send("GET", f"{path}?watch=true") as events:
                for event in map(json.loads, events):
                    if event["type"] != "ERROR":
                        changed.put(event["object"]["metadata"]["name"])
        except OSError:
            time.sleep(0.2)


def reconcile(name):
    database = databases.call("GET", f"{databases.DATABASES}/{name}")
    if database is None:
        return
    size = database["spec"]["size"]
    databases.reconcile(name)
    labels = {"database": name}
    template = {
        "metadata": {"labels": labels, "annotations": {"hollow.kubette.io/start-delay": "3s"}},
        "spec": {"nodeSelector": {"kubette.io/hollow": "true"}, "containers": [{"name": "db", "image": "db"}]},
    }
    spec = {"replicas": size, "selector": {"matchLabels": labels}, "template": template}
    databases.call("POST", SETS, {"metadata": {"name": name}, "spec": spec})
    members = databases.call("PATCH", f"{SETS}/{name}", {"spec": {"replicas": size}})["status"]
    if members.get("readyReplicas") == members["replicas"] == size:
        databases.call("PATCH", f"{databases.DATABASES}/{name}/status", {"status": {"size": size}})


for path in (databases.DATABASES, SETS):
    threading.Thread(target=follow, args=[path], daemon=True).start()
while name := changed.get():
    try:
        reconcile(name)
    except OSError as error:
        print(error, flush=True)
        time.sleep(0.2)
        changed.put(name)
