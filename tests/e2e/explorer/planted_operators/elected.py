"""A replica of the plain operator. It checks that it still leads only before each reconciliation."""

import os
import threading
import time

import databases

LEASES = "/apis/coordination.k8s.io/v1/namespaces/default/leases"
DURATION_S = 6
RENEW_S = 0.5
ME = str(os.getpid())
leading = threading.Event()
valid_until = 0.0
reconciled = {}


def elect():
    global valid_until
    while True:
        now = time.time()
        mine = {"annotations": {"until": str(now + DURATION_S)}, "name": "shop"}
        lease = databases.call("GET", f"{LEASES}/shop")
        if lease is None:
            lease = databases.call("POST", LEASES, {"metadata": mine, "spec": {"holderIdentity": ME}})
        elif lease["spec"]["holderIdentity"] in ("", ME) or float(lease["metadata"]["annotations"]["until"]) < now:
            mine["resourceVersion"] = lease["metadata"]["resourceVersion"]
            lease = databases.call("PATCH", f"{LEASES}/shop", {"metadata": mine, "spec": {"holderIdentity": ME}})
        if lease and lease["spec"]["holderIdentity"] == ME:
            valid_until = now + DURATION_S
            leading.set()
        time.sleep(RENEW_S)


def reconcile_as_leader(name, reconcile=databases.reconcile):
    if time.time() > valid_until:
        os._exit(1)
    # Like most operators, it does not react to a change of the status.
    database = databases.call("GET", f"{databases.DATABASES}/{name}")
    if database and database["metadata"]["generation"] != reconciled.get(name):
        reconcile(name)
        reconciled[name] = database["metadata"]["generation"]


threading.Thread(target=elect, daemon=True).start()
leading.wait()
databases.reconcile = reconcile_as_leader

import plain  # noqa: E402, F401
