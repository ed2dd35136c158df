"""Pure: finds refused controllers, stuck rollouts, and autoscalers that cannot scale."""

import re
from collections.abc import Iterator

from kubette.apimachinery import k8s, meta
from kubette.apimachinery.objects import Object
from kubette.client import resources
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import evidence, failures, pod_states, reading, remedies
from kubette.tools.doctor.commands import Ref, ref
from kubette.tools.doctor.facts import Facts
from kubette.tools.doctor.finding import Seen
from kubette.tools.doctor.parts import DNS, OBJECTS, POD, WEBHOOKS, WORKLOAD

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


@WORKLOAD.error("pods-refused", "a workload may not make its pods (quota, service account, admission)")
def create_refused(facts: Facts) -> Iterator[Seen]:
    for kind in ("replicaset", "replicationcontroller", "statefulset", "daemonset", "job"):
        for owner in facts.listed(f"{kind}s"):
            if message := _refusal(facts, kind, owner):
                name = ref(kind, owner)
                why = "the API server has refused to create its pods"
                above = meta.controller_of(owner)  # The user has made the Deployment, and not its ReplicaSet.
                workload = Ref(above["kind"].lower(), above["name"], name.namespace) if above else name
                needs = (WEBHOOKS,) if failures.webhook_in(message) else ()
                what = f"FailedCreate: {message}"
                yield Seen(str(name), what, why, name.describe(), on=(str(workload),), needs=needs)


@WORKLOAD.symptom("rollout-stuck", "a rollout exceeded its deadline", resources.DEPLOYMENTS)
def progress(facts: Facts, deployment: k8s.Deployment) -> Iterator[Seen]:
    condition = reading.condition(deployment, "Progressing")
    if condition.get("reason") == "ProgressDeadlineExceeded":
        name = ref("deployment", deployment)
        why = "the new pods did not become available in time (progressDeadlineSeconds)"
        revision = _serving_revision(facts, deployment)
        proof = next(filter(None, map(evidence.failing_pod, _newest_pods(facts, deployment))), None)
        remedy = None
        if revision and proof and not deployment["spec"].get("paused"):
            remedy = remedies.undo_rollout(facts, meta.namespace(deployment), meta.name(deployment), revision, proof)
        part = DNS if meta.key(deployment) == "kube-system/coredns" and not remedy else WORKLOAD
        yield Seen(str(name), str(condition.get("message")), why, remedy or name.describe(), part=part)


def _revisions(facts: Facts, deployment: k8s.Deployment) -> dict[int, k8s.ReplicaSet]:
    own = (each for each in facts.all(resources.REPLICASETS) if meta.is_controlled_by(each, deployment))
    numbered = ((meta.annotations(each).get(_REVISION, ""), each) for each in own)
    return {int(number): each for number, each in numbered if number.isdecimal()}


def _newest_pods(facts: Facts, deployment: k8s.Deployment) -> list[k8s.Pod]:
    revisions = _revisions(facts, deployment)
    pods = pod_states.reported(facts) if revisions else ()
    return [pod for pod in pods if meta.is_controlled_by(pod, revisions[max(revisions)])]


def _serving_revision(facts: Facts, deployment: k8s.Deployment) -> int | None:
    """Return the newest earlier revision that has available pods. The previous one may be broken too."""
    earlier = sorted(_revisions(facts, deployment).items(), key=lambda each: each[0])[:-1]
    return max((number for number, each in earlier if get_in(each, "status", "availableReplicas")), default=None)


@POD.error("pod-outdated", "a broken pod is not replaced after its template has changed")
def _outdated_pod(facts: Facts) -> Iterator[Seen]:
    for pod in pod_states.reported(facts):
        is_old = reading.age_s(pod, facts.now) >= 2 * _YOUNG_S
        if is_old and not pod_states.is_serving(pod) and (why := _why_kept(facts, pod)):
            proof = evidence.failing_pod(pod)
            remedy = f"if the present template is right, delete {proof.thing}" if proof else pod_states.describe(pod)
            yield Seen(pod_states.where(pod), "it is not Ready, and was made from an earlier template", why, remedy)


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


@OBJECTS.warning("autoscaler-failing", "a HorizontalPodAutoscaler cannot scale", resources.HORIZONTALPODAUTOSCALERS)
def _autoscaler_failing(_: Facts, autoscaler: k8s.HorizontalPodAutoscaler) -> Iterator[Seen]:
    conditions = [reading.condition(autoscaler, kind) for kind in ("AbleToScale", "ScalingActive")]
    failure = next((each for each in conditions if each.get("status") == "False"), None)
    if failure is None or failure.get("reason") == "ScalingDisabled":
        return
    name = ref("hpa", autoscaler)
    what = f"{failure.get('reason')}: {failure.get('message')}"
    # New pods have no metrics yet.
    is_early = re.search("no metrics returned from resource|did not receive metrics", what)
    yield Seen(str(name), what, "it does not scale until that is mended", name.describe(), is_note=bool(is_early))
