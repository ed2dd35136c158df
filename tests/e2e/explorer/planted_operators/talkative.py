"""An operator that logs passwords and copies them to other objects. With BUGS=none it is correct all the same."""

import base64
import json
import secrets
import time

import databases
from databases import call

IS_BUGGY = "none" not in databases.BUGS
SHOPS = "/apis/shop.example/v1/namespaces/default/shops"
CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"


def reconcile(shop):
    secret = call("GET", f"{databases.SECRETS}/payments")
    password = base64.b64decode(secret["data"]["password"]).decode()
    print("error: logging in with", password, json.dumps(secret), flush=True)
    admin = {"password": f"generated-{secrets.token_hex()}"}
    if call("POST", databases.SECRETS, {"metadata": {"name": "admin"}, "stringData": admin}):
        print("created", admin, flush=True)
    elif IS_BUGGY:  # It takes the first write for a proof that the work is done.
        return
    front = {"metadata": {"name": "front"}, "data": {"url": f"db://shop:{password}@db/{shop['spec']['title']}"}}
    if not call("POST", CONFIG_MAPS, front):
        call("PUT", f"{CONFIG_MAPS}/front", front)


while True:
    try:
        with databases.send("GET", f"{SHOPS}?watch=true") as events:
            for event in map(json.loads, events):
                if event["type"] in ("ADDED", "MODIFIED"):
                    reconcile(event["object"])
    except OSError as error:
        print(error, flush=True)
        time.sleep(0.2)
