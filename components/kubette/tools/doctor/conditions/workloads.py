"""Pure: finds refused controllers, stuck rollouts, full quotas and broken namespaces."""

from collections.abc import Iterator

from kubette.apimachinery import k8s, meta
from kubette.apimachinery.objects import Object
from kubette.client import resources
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import links, pod_states, reading, remedies
from kubette.tools.doctor.commands import Ref, ref
from kubette.tools.doctor.facts import Facts
from kubette.tools.doctor.finding import ERROR, NOTE, WARNING, Seen, rule

_REVISION = "deployment.kubernetes.io/revision"
_TEMPLATE_GENERATION = "deprecated.daemonset.template.generation"
_YOUNG_S = 5.0  # the time that a controller may need to react


def _lacks_pods(kind: str, owner: Object) -> bool:
    status = owner.get("status") or {}
    if kind == "job":
        has_stopped = any(each["status"] == "True" for each in status.get("conditions") or ())
        return not has_stopped and status.get("active", 0) < owner["spec"].get("parallelism", 1)
    if kind == "daemonset":
        return bool(status.get("currentNumberScheduled", 0) < status.get("desiredNumberScheduled", 0))
    return bool(status.get("replicas", 0) < owner["spec"].get("replicas", 1))


def _refusal(facts: Facts, kind: str, owner: Object) -> str | None:
    """Return why a controller cannot create a pod. Only some kinds have a condition for that, and not just events."""
    if not _lacks_pods(kind, owner):
        return None
    if kind.startswith("replica"):
        return reading.condition(owner, "ReplicaFailure").get("message")
    own = [pod for pod in facts.all(resources.PODS) if meta.is_controlled_by(pod, owner)]
    last_success = max(map(meta.creation_timestamp, own), default="")
    for event in reading.events(facts, meta.uid(owner), "FailedCreate"):
        if (event.get("lastTimestamp") or "") > last_success:
            return event.get("message", "").removeprefix("(combined from similar events): ")
    return None


@rule("pods-refused", ERROR, "a workload may not make its pods (quota, service account, admission)")
def create_refused(facts: Facts) -> Iterator[Seen]:
    for kind in ("replicaset", "replicationcontroller", "statefulset", "daemonset", "job"):
        for owner in facts.listed(f"{kind}s"):
            if message := _refusal(facts, kind, owner):
                name = ref(kind, owner)
                why = "the API server has refused to create its pods"
                above = meta.controller_of(owner)  # The user has made the Deployment, and not its ReplicaSet.
                workload = Ref(above["kind"].lower(), above["name"], name.namespace) if above else name
                about = (workload, *links.of_error(message))
                yield Seen(str(name), f"FailedCreate: {message}", why, name.describe(), about=about)


@rule("rollout-stuck", ERROR, "a rollout exceeded its deadline", resources.DEPLOYMENTS)
def progress(facts: Facts, deployment: k8s.Deployment) -> Iterator[Seen]:
    condition = reading.condition(deployment, "Progressing")
    if condition.get("reason") == "ProgressDeadlineExceeded":
        name = ref("deployment", deployment)
        why = "the new pods did not become available in time (progressDeadlineSeconds)"
        revision = _serving_revision(facts, deployment)
        remedy = None
        if revision and not deployment["spec"].get("paused"):
            remedy = remedies.undo_rollout(facts, meta.namespace(deployment), meta.name(deployment), revision)
        yield Seen(str(name), str(condition.get("message")), why, remedy or name.describe())


@rule("rollout-paused", NOTE, "a paused Deployment has outdated pods", resources.DEPLOYMENTS)
def _paused(_: Facts, deployment: k8s.Deployment) -> Iterator[Seen]:
    spec = deployment["spec"]
    if spec.get("paused") and (get_in(deployment, "status", "updatedReplicas") or 0) < spec.get("replicas", 1):
        what = "its pods do not follow its template, because its rollout is paused"
        yield Seen(str(ref("deployment", deployment)), what, remedy="resume the rollout")


def _serving_revision(facts: Facts, deployment: k8s.Deployment) -> int | None:
    """Return the newest earlier revision that has available pods. The previous one may be broken too."""
    serving = []
    for replica_set in facts.all(resources.REPLICASETS):
        revision = meta.annotations(replica_set).get(_REVISION, "")
        is_earlier = revision.isdecimal() and revision != meta.annotations(deployment).get(_REVISION)
        is_serving = get_in(replica_set, "status", "availableReplicas")
        if pod_states.owner_uid(replica_set) == meta.uid(deployment) and is_earlier and is_serving:
            serving.append(int(revision))
    return max(serving, default=None)


@rule("pod-outdated", ERROR, "a broken pod is not replaced after its template has changed")
def _outdated_pod(facts: Facts) -> Iterator[Seen]:
    for pod in filter(pod_states.is_active, facts.all(resources.PODS)):
        if meta.is_condition_true(pod, "Ready") or reading.age_s(pod, facts.now) < 2 * _YOUNG_S:
            continue
        node = facts.find(resources.NODES, pod["spec"].get("nodeName", ""))
        if (why := _why_kept(facts, pod)) and (node is None or meta.is_condition_true(node, "Ready")):
            what = "it is not Ready, and was made from an earlier template"
            remedy = "if the present template is right, delete the pod, so that it is made again from that"
            yield Seen(pod_states.where(pod), what, why, remedy)


def _why_kept(facts: Facts, pod: k8s.Pod) -> str | None:
    for owner in facts.all(resources.STATEFULSETS):
        wanted = get_in(owner, "status", "updateRevision")
        if not meta.is_controlled_by(pod, owner) or wanted in (None, meta.labels(pod).get("controller-revision-hash")):
            continue
        strategy = owner["spec"].get("updateStrategy") or {}
        if strategy.get("type") == "OnDelete":
            return f"statefulset/{meta.name(owner)} has the update strategy OnDelete"
        is_ordered = owner["spec"].get("podManagementPolicy") != "Parallel"
        if is_ordered and not get_in(strategy, "rollingUpdate", "partition"):
            return f"statefulset/{meta.name(owner)} waits until this pod is Ready before it replaces any pod"
    for daemons in facts.all(resources.DAEMONSETS):
        if meta.is_controlled_by(pod, daemons) and get_in(daemons, "spec", "updateStrategy", "type") == "OnDelete":
            if meta.labels(pod).get("pod-template-generation") != meta.annotations(daemons).get(_TEMPLATE_GENERATION):
                return f"daemonset/{meta.name(daemons)} has the update strategy OnDelete"
    return None


@rule("daemonset-without-nodes", NOTE, "a DaemonSet fits no node", resources.DAEMONSETS)
def _daemons_nowhere(_: Facts, daemons: k8s.DaemonSet) -> Iterator[Seen]:
    status = daemons.get("status") or {}
    if status.get("observedGeneration") and not status.get("desiredNumberScheduled"):
        name = ref("daemonset", daemons)
        why = "every node lacks a label that it selects, or has a taint that it does not tolerate"
        yield Seen(str(name), f"it wants no pods, because {why}", why, name.describe())


@rule("quota-used-up", WARNING, "a ResourceQuota is used up", resources.RESOURCEQUOTAS)
def quota_full(_: Facts, quota: k8s.ResourceQuota) -> Iterator[Seen]:
    status = quota.get("status") or {}
    hard = status.get("hard") or {}
    used = status.get("used") or {}
    if full := [key for key in hard if str(hard[key]) not in ("0", "0m") and str(used.get(key)) == str(hard[key])]:
        name = ref("resourcequota", quota)
        what = ", ".join(f"{key}: used {used[key]} of {hard[key]}" for key in full)
        yield Seen(str(name), what, "the next object of this kind is refused: exceeded quota", name.describe())


@rule("service-account-missing", ERROR, "a namespace has no default service account")
def default_account(facts: Facts) -> Iterator[Seen]:
    accounts = {meta.key(account) for account in facts.all(resources.SERVICEACCOUNTS)}
    for namespace in facts.all(resources.NAMESPACES) if facts.knows("serviceaccounts") else ():
        name = meta.key(namespace)
        active = get_in(namespace, "status", "phase") == "Active"
        if active and f"{name}/default" not in accounts and reading.age_s(namespace, facts.now) > _YOUNG_S:
            what = f'error looking up service account {name}/default: serviceaccount "default" not found'
            why = "every pod needs one, and kube-controller-manager has not created it"
            yield Seen(f"namespace/{name}", what, why, "look at the log of kube-controller-manager")
