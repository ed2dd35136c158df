"""An operator without a framework. It lists and watches as client-go does."""

import json
import time

import databases


def follow(query):
    listed = databases.call("GET", databases.DATABASES + query)
    for database in listed["items"]:
        databases.reconcile(database["metadata"]["name"])
    if "missed" not in databases.BUGS:  # No event tells of a deletion that happened while nobody watched.
        for entry in databases.call("GET", f"{databases.ENTRIES}?labelSelector=entry")["items"]:
            databases.remove_entry(entry["metadata"]["name"])
    version = listed["metadata"]["resourceVersion"]
    with databases.send("GET", f"{databases.DATABASES}?watch=true&resourceVersion={version}") as events:
        for event in map(json.loads, events):
            if event["type"] == "ERROR":
                return
            handle = databases.remove_entry if event["type"] == "DELETED" else databases.reconcile
            handle(event["object"]["metadata"]["name"])


query = "?resourceVersion=0"
while True:
    try:
        follow(query)
    except OSError as error:
        print(error, flush=True)
        time.sleep(0.2)
    query = ""
