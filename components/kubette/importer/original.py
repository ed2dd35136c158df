"""Builds the record of the original (`api/copies/record.py`) from its objects."""

from collections.abc import Sequence
from typing import cast

from kubette.api import hollow_nodes, pod_containers, volumes
from kubette.api.copies import record
from kubette.api.copies.record import Model, NodeState, Original, Trouble
from kubette.apimachinery import k8s, meta
from kubette.apimachinery.objects import Object
from kubette.client.resources import Resource
from kubette.importer import conduct, operated, pinning, siblings
from kubette.importer.reading.contents import Entry
from kubette.importer.siblings import Sibling
from kubette.importer.survey import Survey
from kubette.importer.takeover import Takeover
from kubette.stdx.mappings import get_in

_STUCK_S = 60.0  # A kubelet or a provisioner that works needs less time than this.
_UNKNOWN_RUN_S = 1.0


def build(survey: Survey, lacks: Sequence[str]) -> Original:
    """Return the record. `lacks` are the resources that the input does not have completely."""
    builder = _Builder(survey, lacks)
    builder.add_pods(survey.pods_of(""))
    for namespace, owner in survey.owners.values():
        builder.add_owner(namespace, owner)
    builder.add_cron_jobs()
    if admission := Takeover(survey).admission:
        builder.original["admission"] = admission
    return builder.original


class _Builder:
    def __init__(self, survey: Survey, lacks: Sequence[str]) -> None:
        self._survey = survey
        self._evidence = pinning.Evidence(survey)
        self._now = survey.taken_at
        self._family_ranks: dict[str, tuple[bool, str]] = {}
        states = {meta.name(node): _node_state(node) for node in survey.objects("nodes")}
        self.original: Original = {
            "lacks": list(lacks),
            "models": {},
            "troubled": {},
            "spared": [],
            "undeletable": [],
            "stalledClaims": [
                meta.uid(one) for one in survey.objects("persistentvolumeclaims") if self._is_stalled(one)
            ],
            "nodes": {name: state for name, state in states.items() if state},
            "operated": {},
        }

    def _is_stalled(self, claim: Object) -> bool:
        is_called = any(key in meta.annotations(claim) for key in volumes.STORAGE_PROVISIONERS)
        is_old = self._now - conduct.moment(meta.creation_timestamp(claim)) > _STUCK_S
        return is_called and is_old and not claim["spec"].get("volumeName")

    def add_pods(self, pods: Sequence[k8s.Pod]) -> list[Sibling]:
        """Record what is wrong with some pods of one owner, and return those that tell something."""
        found = siblings.witnesses(pods, self._now)
        for one in found:
            if not one.is_healthy:
                self.original["troubled"][meta.uid(one.pod)] = one.conduct
        self.original["undeletable"] += [meta.uid(pod) for pod in pods if self._is_undeletable(pod)]
        return found

    def _is_undeletable(self, pod: k8s.Pod) -> bool:
        """Return whether a pod is overdue although its kubelet works. Otherwise it goes when its node returns."""
        state = self.original["nodes"].get(pod["spec"].get("nodeName", ""), {}).get("state")
        is_overdue = self._now - conduct.moment(meta.deletion_timestamp(pod)) > _STUCK_S
        return meta.is_being_deleted(pod) and is_overdue and state is None

    def add_owner(self, namespace: str, reference: k8s.OwnerReference) -> None:
        pods = self._survey.pods_of(reference["uid"])
        entry, owner = self._survey.find_owner(namespace, reference) or (None, None)
        if not (owner and operated.has_controller(reference)):
            pinned = {meta.uid(pod) for pod in pods if self._evidence.is_pinned(pod, owner)}
            if kept := operated.of_owner(pods, _path(entry, owner) if entry and owner else "", pinned):
                self.original["operated"][reference["uid"]] = kept
            owner = None  # A custom resource's template may mean anything.
        if reference["kind"] == "Node":  # Static pods have nothing in common but their node.
            for pod in pods:
                self.add_pods([pod])
            return
        found = self.add_pods(pods)
        ended = siblings.finished_witness(pods) if reference["kind"] == "Job" else None
        chosen = siblings.likeliest(found) or ended
        key = record.owner_key(namespace, reference["kind"], reference["name"])
        model = self.original["models"][key] = siblings.model(owner, pods, chosen)
        if get_in(model, "conduct", "troubles"):
            self.original["spared"] += [meta.uid(one.pod) for one in found if one.is_healthy]
        if reference["kind"] == "StatefulSet" or not operated.has_controller(reference):
            self._add_namesakes(key, owner, pods, found, chosen)
        if owner and meta.controller_of(owner):
            self._add_family(owner, model, pods, ended)

    def _add_namesakes(
        self, key: str, owner: Object | None, pods: Sequence[k8s.Pod], found: Sequence[Sibling], chosen: Sibling | None
    ) -> None:
        """Let a pod that keeps its name take after its predecessor, whose data and role it inherits."""
        for one in found:
            if chosen and one.conduct != chosen.conduct:
                self.original["models"][f"{key}/{meta.name(one.pod)}"] = siblings.model(owner, pods, one)

    def _add_family(self, owner: Object, model: Model, pods: Sequence[k8s.Pod], ended: Sibling | None) -> None:
        """Record the model for a Deployment's next ReplicaSet, or for a CronJob's next Job."""
        key = record.family_key(meta.namespace(owner), owner["kind"], meta.name(owner))
        rank = (ended is not None, meta.creation_timestamp(owner))
        if rank < self._family_ranks.get(key, rank):
            return
        self._family_ranks[key] = rank
        if ended:
            model = siblings.model(owner, pods, ended)
        elif owner["kind"] == "Job":  # The next one takes at least as long as this one has so far.
            model = _ending(model, owner, self._now - conduct.moment(meta.creation_timestamp(owner)))
        self.original["models"][key] = model

    def add_cron_jobs(self) -> None:
        """Let the Jobs of a CronJob end even if none of its pods is left. They would fill the nodes otherwise."""
        for cron_job in self._survey.objects("cronjobs.batch"):
            key = record.family_key(meta.namespace(cron_job), "Job", f"{meta.name(cron_job)}-")
            if key not in self.original["models"]:
                model = siblings.model(None, (), None)
                self.original["models"][key] = _ending(model, cron_job["spec"]["jobTemplate"], _UNKNOWN_RUN_S)


def _ending(model: Model, job: Object, run_s: float) -> Model:
    """Return a model whose containers succeed after some time, unless they have other troubles."""
    spec = cast(k8s.PodSpec, {"containers": get_in(job, "spec", "template", "spec", "containers") or []})
    end: Trouble = {"runsFor": max(run_s, _UNKNOWN_RUN_S), "exitCode": 0, "exitReason": ""}
    troubles = {container["name"]: end for container in pod_containers.all_containers(spec)}
    seen = model.get("conduct", {})
    return model | {"conduct": seen | {"troubles": troubles | seen.get("troubles", {})}}


def _path(entry: Entry, owner: Object) -> str:
    group, _, version = owner["apiVersion"].rpartition("/")
    resource: Resource = Resource(group, version, entry.resource.partition(".")[0], owner["kind"])
    return resource.path(entry.namespace, entry.name)


def _node_state(node: Object) -> NodeState:
    state: NodeState = {}
    ready = meta.condition(node, "Ready") or {}
    if ready.get("status") == "Unknown":
        state["state"] = hollow_nodes.UNREACHABLE
    elif ready.get("status") == "False":
        state["state"] = hollow_nodes.NOT_READY
        state["message"] = ready.get("message", "")
    if pressure := [kind for kind in ("Memory", "Disk", "PID") if meta.is_condition_true(node, f"{kind}Pressure")]:
        state["pressure"] = pressure
    return state
