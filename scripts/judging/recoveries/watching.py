"""Polls a cluster from outside, as a user with `watch kubectl get` does, and writes a timeline."""

import base64
import http.client
import json
import ssl
import tempfile
import threading
import time
from typing import Any
from urllib.parse import urlsplit

import yaml

from judging.recoveries.timelines import Timeline
from judging.recoveries.user_view import UserView

POLL_S = 2
REQUEST_S_MAX = 5
# Events stay, and their list is long.
POLLS_PER_EVENT_LIST = 5
_TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io"
_SLICES = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices?labelSelector=kubernetes.io/service-name%3Dweb"
_LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases"


class Watcher:
    def __init__(self, server: str, kubeconfig: str, view: UserView, timeline: Timeline) -> None:
        address = urlsplit(server).netloc
        self._connection = http.client.HTTPSConnection(address, timeout=REQUEST_S_MAX, context=_tls(kubeconfig))
        self._view = view
        self._timeline = timeline

    def look_first(self) -> None:
        """Record the healthy cluster. Raises OSError if the API fails."""
        self._timeline.record(0, self._rows())
        self._add_events()

    def watch(self, start: float, done: threading.Event) -> None:
        polls = 0
        while not done.wait(POLL_S):
            polls += 1
            self._poll(round(time.monotonic() - start), with_events=polls % POLLS_PER_EVENT_LIST == 0)
        self._poll(round(time.monotonic() - start), with_events=True)

    def _poll(self, second: int, with_events: bool) -> None:
        try:
            self._timeline.record(second, self._rows())
            if with_events:
                self._add_events()
        except (OSError, http.client.HTTPException):
            self._connection.close()
            self._timeline.record(second, None)

    def _rows(self) -> dict[str, str]:
        pods = self._get("/api/v1/pods?includeObject=Object", _TABLE)
        nodes, slices, leases = (self._get(path)["items"] for path in ("/api/v1/nodes", _SLICES, _LEASES))
        return self._view.rows(pods, nodes, slices, leases)

    def _add_events(self) -> None:
        events = self._view.events(self._get("/api/v1/events")["items"])
        self._timeline.events = sorted(events.union(self._timeline.events))

    def _get(self, path: str, accept: str = "application/json") -> dict[str, Any]:
        self._connection.request("GET", path, headers={"Accept": accept})
        response = self._connection.getresponse()
        body = response.read()
        if response.status != http.HTTPStatus.OK:
            raise OSError(f"cannot get {path}: status {response.status}")
        return dict(json.loads(body))


def _tls(kubeconfig: str) -> ssl.SSLContext:
    config = yaml.safe_load(kubeconfig)
    user = config["users"][0]["user"]
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(
        cadata=base64.b64decode(config["clusters"][0]["cluster"]["certificate-authority-data"]).decode()
    )
    context.check_hostname = False  # The servers' certificates do not name the address of their load balancer.
    with tempfile.NamedTemporaryFile() as pair:
        pair.writelines(base64.b64decode(user[key]) for key in ("client-certificate-data", "client-key-data"))
        pair.flush()
        context.load_cert_chain(pair.name)
    return context
