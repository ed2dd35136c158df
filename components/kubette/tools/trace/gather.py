"""Collects a pod's records: the object, its owners and events from the API, and the audit and etcd logs from disk."""

import asyncio
from collections.abc import Iterator
from pathlib import Path
from typing import cast

import orjson

from kubette.apimachinery import k8s, meta, status, timestamps
from kubette.apimachinery.objects import Kind
from kubette.client import kubeconfig, resources, rest
from kubette.client.resources import Resource
from kubette.cluster.access import admin_kubeconfig
from kubette.cluster.errors import CommandError
from kubette.machines import layout, spec
from kubette.machines.disk.outside_view import Disk
from kubette.stdx import system_errors
from kubette.tools import host_view
from kubette.tools.trace import audit_records, etcd_log, story

API_TIMEOUT_S = 10.0
KINDS: dict[str, Resource] = {
    "Pod": resources.PODS,
    "Deployment": resources.DEPLOYMENTS,
    "ReplicaSet": resources.REPLICASETS,
    "StatefulSet": resources.STATEFULSETS,
    "DaemonSet": resources.DAEMONSETS,
    "Job": resources.JOBS,
    "CronJob": resources.CRONJOBS,
}
_SHORT = {
    "po": "Pod",
    "deploy": "Deployment",
    "rs": "ReplicaSet",
    "sts": "StatefulSet",
    "ds": "DaemonSet",
    "cj": "CronJob",
}
_NAMES = {name: kind for kind, resource in KINDS.items() for name in (kind.lower(), resource.resource)} | _SHORT
_OWNERS_MAX = 4


def parse_target(text: str) -> tuple[str, str]:
    """Return the kind and name in `pod/web`, `deployment/web` or a pod's bare name. Raises CommandError."""
    word, slash, name = text.partition("/")
    kind, name = (_NAMES.get(word.lower(), ""), name) if slash else ("Pod", word)
    if not kind or not name:
        raise CommandError(
            f'cannot trace "{text}": expected pod/NAME, or one of {", ".join(kind.lower() for kind in KINDS)}/NAME, '
            "whose newest pod is meant"
        )
    return kind, name


def records(cluster_dir: layout.Layout, cluster: spec.Cluster, kind: str, namespace: str, name: str) -> story.Records:
    """Collect all that was recorded about a pod.

    Raises CommandError when the API cannot be asked or has no such object.
    """
    try:
        pod, owners, events = asyncio.run(
            _ask(admin_kubeconfig.of_cluster(cluster_dir, cluster), kind, namespace, name)
        )
    except status.ApiError as error:
        raise CommandError(str(error)) from None
    except rest.FAILURES as error:
        raise CommandError(f"cannot ask the API server: {str(error) or type(error).__name__}") from error
    objects = [pod, *owners]
    audit, begins, trouble = _audit(cluster_dir, cluster, [meta.name(one) for one in objects])
    keys = {story.etcd_key(one) for one in objects}
    logs = (_writes(host_view.disk(cluster_dir, member.name), keys) for member in cluster.etcd_members)
    writes = next(filter(None, logs), [])
    return story.Records(pod, tuple(owners), tuple(events), tuple(audit), tuple(writes), begins, trouble)


async def _ask(
    config: Path, kind: str, namespace: str, name: str
) -> tuple[k8s.Pod, list[k8s.KubeObject], list[k8s.Event]]:
    async with rest.Client(kubeconfig.from_file(str(config)), user_agent="kubette", timeout_s=API_TIMEOUT_S) as api:
        found = await _get(api, kind, namespace, name)
        pod = cast(k8s.Pod, found) if kind == "Pod" else await _newest_pod(api, found)
        owners: list[k8s.KubeObject] = []
        while (
            len(owners) < _OWNERS_MAX
            and (reference := meta.controller_of([pod, *owners][-1])) is not None
            and reference["kind"] in KINDS
        ):
            try:
                owners.append(await _get(api, reference["kind"], namespace, reference["name"]))
            except status.ApiError:
                break  # The owner is gone, but the pod still exists.
        events, _ = await api.list_all(
            resources.EVENTS, namespace, field_selector=f"involvedObject.uid={meta.uid(pod)}"
        )
        return pod, owners, events


async def _get(api: rest.Client, kind: str, namespace: str, name: str) -> k8s.KubeObject:
    found: k8s.KubeObject = await api.get(KINDS[kind], namespace, name)
    return {**found, "kind": kind}


async def _newest_pod(api: rest.Client, owner: k8s.KubeObject) -> k8s.Pod:
    """Return the newest pod that `owner` owns, directly or indirectly."""
    namespace = meta.namespace(owner)
    mine = {meta.uid(owner)}
    mine.update(map(meta.uid, await _owned(api, resources.REPLICASETS, namespace, mine)))
    mine.update(map(meta.uid, await _owned(api, resources.JOBS, namespace, mine)))
    pods = await _owned(api, resources.PODS, namespace, mine)
    if not pods:
        raise CommandError(f"{owner['kind'].lower()}/{meta.name(owner)} has no pod")
    return {**max(pods, key=_age), "kind": "Pod"}


def _age(obj: k8s.KubeObject) -> tuple[str, int]:
    return meta.creation_timestamp(obj), int(meta.resource_version(obj))


async def _owned(api: rest.Client, resource: Resource[Kind], namespace: str, owners: set[str]) -> list[Kind]:
    listed = (await api.list_all(resource, namespace))[0]
    return [one for one in listed if (reference := meta.controller_of(one)) is not None and reference["uid"] in owners]


def audit_log(cluster_dir: layout.Layout, machine: str) -> tuple[Path | None, str]:
    """Return where the host sees an API server's audit log, or else the reason why there is none, as a pair."""
    disk = host_view.disk(cluster_dir, machine)
    server = disk.definition("kube-apiserver")
    path = server.flag("audit-log-path")
    if not server.flag("audit-policy-file"):
        return None, f"the API server on {machine} runs without --audit-policy-file"
    if path in ("", "-"):
        return None, f"the API server on {machine} runs without a file as --audit-log-path"
    if on_machine := server.on_machine(path):
        return disk.path(on_machine), ""
    return None, f"the API server on {machine} writes {path} into its container, where no volume is mounted"


def _audit(
    cluster_dir: layout.Layout, cluster: spec.Cluster, names: list[str]
) -> tuple[list[audit_records.Record], float | None, str]:
    """Return the records that may be about these names, the time of the oldest record of all, and why there is none."""
    wanted = [f'"name":"{name}"'.encode() for name in names]
    found: list[audit_records.Record] = []
    begins: list[float] = []
    troubles = []
    for machine in cluster.control_planes:
        path, trouble = audit_log(cluster_dir, machine.name)
        if path is None:
            troubles.append(trouble)
            continue
        try:
            files = _log_files(path)
            for number, file in enumerate(files):
                for place_in_file, line in enumerate(_lines(file)):
                    if number == place_in_file == 0:
                        begins += [
                            timestamps.parse_time(record["requestReceivedTimestamp"]) for record in _parsed(line)
                        ]
                    if any(name in line for name in wanted) or _may_concern_any(line):
                        found += _parsed(line)
        except OSError as error:
            troubles.append(f"the audit log on {machine.name} cannot be read: {system_errors.cause(error)}")
    return found, min(begins, default=None), "" if begins else "; ".join(troubles)


def _may_concern_any(line: bytes) -> bool:
    """Return whether a record is of a watch of pods, or of a creation whose generated name upstream has left out."""
    if b'"verb":"watch"' in line:
        return b'"resource":"pods"' in line
    return b'"code":201' in line and b'"name":' not in line


def _log_files(path: Path) -> list[Path]:
    """Return the log and its rotated files, the oldest first."""
    return [*sorted(path.parent.glob(f"{path.stem}-*{path.suffix}")), path]


def _lines(path: Path) -> Iterator[bytes]:
    with path.open("rb") as file:
        yield from file


def _parsed(line: bytes) -> list[audit_records.Record]:
    try:
        return [orjson.loads(line)]
    except orjson.JSONDecodeError:  # The line is still being written.
        return []


def _writes(disk: Disk, keys: set[str]) -> list[story.Write]:
    _, log = disk.etcd_directories()
    return etcd_log.writes(disk.path(log), keys) if log else []
