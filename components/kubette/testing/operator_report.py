"""The parts of a failure report that are about an operator: its custom resources and its last requests."""

import collections
import datetime
import json
import subprocess
from collections.abc import Iterator
from typing import Any

import yaml

from kubette.apimachinery.objects import Object
from kubette.apimachinery.status import ApiError
from kubette.client.kubeconfig import KubeconfigError
from kubette.cluster.errors import ClusterError
from kubette.library.api import Api
from kubette.library.cluster import Cluster
from kubette.stdx.clock import SYSTEM_CLOCK

KINDS_MAX = 10
OBJECTS_OF_KIND_MAX = 5
LINES_OF_FIELD_MAX = 40
LINE_CHARACTERS_MAX = 300
CLIENTS_MAX = 5
REQUESTS_OF_CLIENT_MAX = 30
TIMEOUT_S = 10.0
_DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"

Section = tuple[str, list[str]]
Request = dict[str, Any]  # This is an entry of the API server's /debug/requests.


def custom_resources(cluster: Cluster) -> Iterator[Section]:
    """Yield a section for each custom kind that has objects."""
    try:
        api = Api(cluster.kubeconfig)
        definitions = api.get(_DEFINITIONS, timeout_s=0)["items"]
    except (ApiError, ClusterError, KubeconfigError, OSError):
        return  # The section on the nodes says why the API is unavailable.
    deadline = SYSTEM_CLOCK.monotonic() + TIMEOUT_S
    shown = 0
    for index, definition in enumerate(definitions):
        if shown == KINDS_MAX or SYSTEM_CLOCK.monotonic() > deadline:
            yield "other custom resources", [f"({len(definitions) - index} more kinds were not read)"]
            return
        if lines := _objects(api, definition["spec"]):
            shown += 1
            yield definition["metadata"]["name"], lines


def _objects(api: Api, kind: Object) -> list[str]:
    served = [version for version in kind["versions"] if version["served"]]
    if not served:
        return []
    # The stored version needs no conversion webhook, which may be part of the operator that has failed.
    version = next((version for version in served if version["storage"]), served[0])
    path = f"/apis/{kind['group']}/{version['name']}/{kind['names']['plural']}"
    try:
        listed = api.get(path, {"limit": str(OBJECTS_OF_KIND_MAX)}, timeout_s=0)
    except (ApiError, TimeoutError) as error:
        return [f"cannot list them: {error}"]
    lines = [line for one in listed["items"] for line in _as_yaml(one)]
    if listed["metadata"].get("continue"):
        lines.append(f"(only the first {OBJECTS_OF_KIND_MAX} are shown)")
    return lines


def _as_yaml(one: Object) -> Iterator[str]:
    """Each top-level field has a limit of its own, so that a long spec does not hide the status."""
    metadata = one["metadata"]
    metadata.pop("managedFields", None)
    annotations = metadata.pop("annotations", {})
    annotations.pop("kubectl.kubernetes.io/last-applied-configuration", None)
    if annotations:
        metadata["annotations"] = annotations
    yield "---"
    for key, value in one.items():
        lines = yaml.safe_dump({key: value}, sort_keys=False, allow_unicode=True).splitlines()
        yield from (line[:LINE_CHARACTERS_MAX] for line in lines[:LINES_OF_FIELD_MAX])
        if len(lines) > LINES_OF_FIELD_MAX:
            yield f"  ({len(lines) - LINES_OF_FIELD_MAX} more lines)"


def last_requests(cluster: Cluster, since: float) -> Iterator[Section]:
    """Yield a section for each client that has sent requests since this time of the host."""
    try:
        planned = cluster.cluster_dir.load()
    except ClusterError:
        return  # The test has deleted its cluster.
    requests: list[Request] = []
    for machine in planned.servers:
        try:
            requests += _recorded(cluster, machine.name, planned.admin_kubeconfig)
        except (ClusterError, subprocess.TimeoutExpired, ValueError) as error:
            yield f"requests to {machine.name}", [f"cannot read them: {error}"]
    by_client = collections.defaultdict(list)
    for request in sorted(requests, key=lambda request: request["time"]):
        # Leader election would push everything else out of the report.
        is_routine = request["resource"] == "leases" and request["code"] == 200
        if request["time"] >= since and not is_routine:
            program = request["agent"].partition(" ")[0] or "a client"
            by_client[f"{program} as {request['user']}"].append(request)
    for client in sorted(by_client, key=lambda client: by_client[client][-1]["time"])[-CLIENTS_MAX:]:
        yield f"last requests of {client}", [_row(one) for one in by_client[client][-REQUESTS_OF_CLIENT_MAX:]]


def _recorded(cluster: Cluster, name: str, kubeconfig: str) -> list[Request]:
    """Ask one API server from its own machine, where neither the load balancer nor a partition is in the way."""
    machine = cluster.machines[name]
    if (state := machine.state) != "running":
        raise ClusterError(f"the machine is {state}")
    port = cluster.cluster_dir.load().machine(name).found.api_port
    server = (f"--server=https://127.0.0.1:{port}", "--tls-server-name=kubernetes")
    command = ("kubectl", f"--kubeconfig=/{kubeconfig}", *server, "get", "--raw=/debug/requests")
    done = machine.run(*command, timeout=TIMEOUT_S, check=False)
    if done.returncode:
        raise ClusterError(
            "only kubette's API server records them" if "NotFound" in done.stderr else done.stderr.strip()
        )
    return list(json.loads(done.stdout)["requests"])


def _row(request: Request) -> str:
    time = datetime.datetime.fromtimestamp(request["time"], datetime.UTC)
    code = request["code"] or "-"
    return f"{time:%H:%M:%S.%f} {code:>3} {request['verb']} {request['resource']} {request['name']}".rstrip()
