"""Pure: finds why a pod does not run, from its status, its events and the objects that it refers to."""

import re
from collections.abc import Iterator

from kubette.api import taints, volumes
from kubette.apimachinery import k8s, meta
from kubette.client import resources
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import reading
from kubette.tools.doctor.facts import CONTROL_PLANE, Facts
from kubette.tools.doctor.finding import ERROR, WARNING, Condition, Seen

UNSCHEDULED_S = 10.0
_STUCK_S = 60.0
_SETUP_FAILURES = ("FailedMount", "FailedAttachVolume", "FailedCreatePodSandBox")
_SANDBOX_ID = re.compile(r"[0-9a-f]{64}")
_EXIT_CODES = {
    1: "the program exited with an error",
    2: "the program was called wrongly",
    126: "the command cannot be executed",
    127: "the command was not found",
    128: "the container could not be started",
    137: "it was killed: out of memory, or its liveness probe failed and it did not stop in time",
    139: "the program crashed (segmentation fault)",
    143: "it was asked to stop (SIGTERM), by its liveness probe for instance",
}
# The images that learners commonly use. Those of the cluster's own pods are added to them.
_IMAGES = (
    "nginx",
    "busybox",
    "alpine",
    "httpd",
    "redis",
    "mysql",
    "postgres",
    "python",
    "node",
    "ubuntu",
    "debian",
    "memcached",
    "mongo",
    "rabbitmq",
)
# The first match gives the remedy, so the reasons that are easiest to fix come first.
_PHRASES = (
    (
        r"Insufficient (\S+?)[,.]",
        "no node has as much {0} left as the pod requests",
        "lower resources.requests, or make room: kubectl describe nodes",
    ),
    (r"were unschedulable", "nodes are cordoned", "kubectl get nodes; kubectl uncordon NODE"),
    (
        r"untolerated taint \{([^}:,]+)",
        "nodes have the taint {0} and the pod does not tolerate it",
        "kubectl describe nodes; add a toleration, or remove the taint",
    ),
    (
        r"didn't match Pod's node affinity/selector",
        "no node has the labels that nodeSelector or nodeAffinity ask for",
        "kubectl get nodes --show-labels",
    ),
    (r"didn't have free ports", "the hostPort is taken on every node", "kubectl get pods -A -o wide"),
    (
        r"didn't match pod (?:anti-)?affinity rules",
        "pod affinity or anti-affinity leaves no node",
        "look at spec.affinity",
    ),
    (r'persistentvolumeclaim "(\S+?)" not found', "the claim {0} does not exist", "kubectl get pvc; create it"),
    (r"unbound immediate PersistentVolumeClaims", "a claim has no volume yet", "kubectl get pvc; kubectl describe pvc"),
    (r"no nodes available", "the cluster has no node that takes pods", "kubectl get nodes"),
    (r"Too many pods", "every node has as many pods as it may have", "kubectl describe nodes"),
)


def _waiting(facts: Facts) -> Iterator[tuple[k8s.Pod, k8s.ContainerStatus, k8s.ContainerStateWaiting]]:
    for pod in facts.all(resources.PODS):
        for status in reading.container_statuses(pod):
            waiting = get_in(status, "state", "waiting")
            ended = get_in(status, "state", "terminated") or {}
            if waiting:
                yield pod, status, waiting
            elif ended.get("exitCode") and status.get("restartCount") and _will_restart(pod):
                # A container in a crash loop shows its exit for some seconds before it shows its back-off.
                yield pod, {**status, "lastState": {"terminated": ended}}, {"reason": "CrashLoopBackOff"}


def _will_restart(pod: k8s.Pod) -> bool:
    is_over = get_in(pod, "status", "phase") in ("Succeeded", "Failed") or "deletionTimestamp" in pod["metadata"]
    return not is_over and get_in(pod, "spec", "restartPolicy") != "Never"


def _where(pod: k8s.Pod) -> str:
    return f"pod/{pod['metadata']['name']}{reading.in_namespace(pod)}"


def _describe(pod: k8s.Pod) -> str:
    return f"kubectl describe pod {pod['metadata']['name']}{reading.in_namespace(pod)}"


def _untolerated(pod: k8s.Pod, facts: Facts) -> list[str]:
    """Return the keys of the taints that keep the pod off nodes. Newer schedulers do not name them."""
    found = (taint for node in facts.all(resources.NODES) for taint in get_in(node, "spec", "taints") or ())
    return sorted(
        {taint["key"] for taint in found if taint["effect"] != "PreferNoSchedule" and not taints.tolerates(pod, taint)}
    )


def unschedulable(facts: Facts) -> Iterator[Seen]:
    for pod in facts.all(resources.PODS):
        scheduled = reading.condition(pod, "PodScheduled")
        if get_in(pod, "status", "phase") == "Pending" and scheduled.get("reason") == "Unschedulable":
            message = scheduled.get("message") or ""
            named = message.replace(
                "untolerated taint(s)", f"untolerated taint {{{' or '.join(_untolerated(pod, facts))}}}"
            )
            decoded = [
                (why.format(*found.groups()), remedy)
                for pattern, why, remedy in _PHRASES
                if (found := re.search(pattern, named))
            ]
            why = "; ".join(why for why, _ in decoded) or "no node passes the scheduler's filters"
            yield Seen(_where(pod), f"Pending: {message}", why, decoded[0][1] if decoded else _describe(pod))


def unnoticed(facts: Facts) -> Iterator[Seen]:
    """Report a pod that no scheduler has tried to schedule."""
    for pod in facts.all(resources.PODS):
        spec = pod.get("spec") or {}
        status = pod.get("status") or {}
        is_tried = bool(reading.condition(pod, "PodScheduled"))
        if (
            status.get("phase") == "Pending"
            and not spec.get("nodeName")
            and not is_tried
            and reading.age_s(pod, facts.now) > UNSCHEDULED_S
        ):
            scheduler = spec.get("schedulerName", "default-scheduler")
            if spec.get("schedulingGates"):
                why = "it has scheduling gates, which must be removed first"
                remedy = "look at spec.schedulingGates"
            elif scheduler != "default-scheduler":
                why = f'its schedulerName is "{scheduler}", and no scheduler with that name is running'
                remedy = "leave schedulerName out, or start that scheduler"
            else:
                why = "no scheduler is running, or none has processed the pod yet"
                remedy = "kubectl get pods -n kube-system | grep scheduler"
            yield Seen(_where(pod), "Pending, and no Scheduled or FailedScheduling event", why, remedy)


def image(facts: Facts) -> Iterator[Seen]:
    used = {
        str(s.get("image", "")).partition(":")[0]
        for p in facts.all(resources.PODS)
        for s in reading.container_statuses(p)
        if (s.get("imageID") or "")
    }
    for pod, status, waiting in _waiting(facts):
        if waiting.get("reason") in ("ErrImagePull", "ImagePullBackOff", "InvalidImageName", "ErrImageNeverPull"):
            wanted = status.get("image") or ""
            near = reading.near(wanted.partition(":")[0], {*_IMAGES, *used} - {wanted.partition(":")[0]})
            told = re.sub(r"^Back-off pulling image \S+: ", "", str(waiting.get("message") or ""))
            tag = ", or it has no such tag" if ":" in wanted else ""
            remedy = (
                f"kubectl set image {_where(pod).partition(' ')[0]} {status['name']}=IMAGE{reading.in_namespace(pod)}, "
                "or in the object that made the pod"
            )
            yield Seen(
                _where(pod), f"{waiting['reason']}: {told}", f'no image "{wanted}" can be pulled{tag}{near}', remedy
            )


def crash_loop(facts: Facts) -> Iterator[Seen]:
    for pod, status, waiting in _waiting(facts):
        name = pod["metadata"]["name"]
        if waiting.get("reason") not in ("CrashLoopBackOff", "RunContainerError", "StartError") or _is_control_plane(
            facts, pod
        ):
            continue
        ended = get_in(status, "lastState", "terminated") or {}
        code = ended.get("exitCode") or 0
        message = " ".join(str(ended.get("message") or "").split())
        why = (
            _EXIT_CODES.get(code, "the program ends")
            if code
            else "the program exits by itself, but restartPolicy Always expects it to keep running"
        )
        if ended.get("reason") == "OOMKilled":
            why = "it used more memory than its limit"
        what = (
            f"{waiting['reason']}: {status['name']} ended with exit code {code} ({ended.get('reason', 'unknown')})"
            + (f": {message}" if message else "")
        )
        remedy = f"kubectl logs {name} -c {status['name']} --previous{reading.in_namespace(pod)}"
        yield Seen(_where(pod), what, f"{why}; it was started {status.get('restartCount', 0) + 1} times", remedy)


def _is_control_plane(facts: Facts, pod: k8s.Pod) -> bool:
    """Return whether this is a control plane pod. Those are diagnosed from their machine's files, which show more."""
    return facts.style == "kubeadm" and get_in(pod["metadata"], "labels", "component") in CONTROL_PLANE


def config_error(facts: Facts) -> Iterator[Seen]:
    for pod, status, waiting in _waiting(facts):
        if waiting.get("reason") in ("CreateContainerConfigError", "CreateContainerError"):
            message = waiting.get("message") or ""
            found = re.search(r'(configmap|secret) "(\S+?)" not found', message)
            names = [meta.key(o) for o in facts.listed(f"{found[1]}s")] if found else []
            inside = [n.partition("/")[2] for n in names if n.startswith(f"{pod['metadata'].get('namespace')}/")]
            why = (
                (
                    f"container {status['name']} needs {found[1]} {found[2]}, which does not exist in its "
                    f"namespace{reading.near(found[2], inside)}"
                )
                if found
                else message
            )
            yield Seen(_where(pod), f"{waiting['reason']}: {message}", why, _describe(pod))


def mount(facts: Facts) -> Iterator[Seen]:
    pending = {
        meta.key(pod): pod
        for pod, _, waiting in _waiting(facts)
        if waiting.get("reason") in ("ContainerCreating", "PodInitializing")
    }
    seen = {}
    for event in facts.all(resources.EVENTS):
        about = event.get("involvedObject") or {}
        pod = pending.get(f"{about.get('namespace')}/{about.get('name')}")
        reason = event.get("reason")
        if pod and reason in _SETUP_FAILURES and about.get("uid") == pod["metadata"].get("uid"):
            message = str(event.get("message"))
            why = "its containers wait for this, and it is tried again and again"
            # Each attempt has a new sandbox, whose id would make the same failure look like another.
            key = (_where(pod), _SANDBOX_ID.sub("", message.removeprefix("(combined from similar events): ")))
            seen[key] = Seen(_where(pod), f"{reason}: {message}", why, _describe(pod))
    yield from seen.values()


def not_ready(facts: Facts) -> Iterator[Seen]:
    probes = {}
    for event in facts.all(resources.EVENTS):
        if event.get("reason") == "Unhealthy":
            probes[get_in(event, "involvedObject", "uid")] = event.get("message") or ""
    for pod in facts.all(resources.PODS):
        ready = reading.condition(pod, "Ready")
        told = probes.get(pod["metadata"].get("uid"), "")
        is_running = get_in(pod, "status", "phase") == "Running" and not pod["metadata"].get("deletionTimestamp")
        waits = any(get_in(status, "state", "waiting") for status in reading.container_statuses(pod))
        if is_running and ready.get("status") == "False" and told.startswith("Readiness probe") and not waits:
            yield Seen(
                _where(pod),
                f"Running, not Ready: {told}",
                "its readiness probe fails: no Service sends it requests",
                _describe(pod),
            )


def restarting(facts: Facts) -> Iterator[Seen]:
    """Report a container that its liveness probe kills repeatedly, and that runs in between."""
    for event in facts.all(resources.EVENTS):
        about = event.get("involvedObject") or {}
        recent = facts.now - reading.moment(event.get("lastTimestamp") or event.get("eventTime")) < _STUCK_S
        if (
            event.get("reason") == "Unhealthy"
            and recent
            and str(event.get("message")).startswith("Liveness probe failed")
            and about.get("namespace") != "kube-system"
        ):
            pod = next((p for p in facts.all(resources.PODS) if p["metadata"].get("uid") == about.get("uid")), None)
            if pod:
                yield Seen(
                    _where(pod),
                    str(event["message"]),
                    "its liveness probe fails: the kubelet kills the container and starts it again",
                    _describe(pod),
                )


def stuck_terminating(facts: Facts) -> Iterator[Seen]:
    for pod in facts.all(resources.PODS):
        metadata = pod["metadata"]
        due = reading.moment(metadata.get("deletionTimestamp"))
        if due and facts.now - due > _STUCK_S / 2:
            node = get_in(pod, "spec", "nodeName")
            ready = reading.condition(facts.find(resources.NODES, node or "") or {}, "Ready")
            if metadata.get("finalizers"):
                why = f"finalizers hold it: {', '.join(metadata['finalizers'])}"
                remedy = "the controller that set them must remove them"
            elif ready.get("status") != "True":
                why = f"its node {node} is not Ready: only its kubelet can say that the containers have ended"
                remedy = (
                    f"start {node} again, or: kubectl delete pod {metadata['name']} --force{reading.in_namespace(pod)}"
                )
            else:
                why = "its kubelet has not reported the end of its containers"
                remedy = f"kubette logs {node} kubelet"
            yield Seen(_where(pod), "Terminating", why, remedy)


def claim_pending(facts: Facts) -> Iterator[Seen]:
    wanted = {f"{meta.namespace(pod)}/{name}" for pod in facts.all(resources.PODS) for name in volumes.claims_of(pod)}
    for claim in facts.all(resources.PERSISTENTVOLUMECLAIMS):
        if get_in(claim, "status", "phase") == "Pending" and reading.age_s(claim, facts.now) > UNSCHEDULED_S:
            storage_class = get_in(claim, "spec", "storageClassName")
            if storage_class and meta.key(claim) not in wanted:
                continue  # Most classes wait for the first pod that uses the claim.
            why = (
                f'no volume fits, and class "{storage_class}" has provided none'
                if storage_class
                else "it names no storage class, none is the default, and no volume fits"
            )
            name = f"{claim['metadata']['name']}{reading.in_namespace(claim)}"
            yield Seen(
                f"persistentvolumeclaim/{name}",
                "Pending",
                why,
                f"kubectl describe pvc {name}; kubectl get pv,storageclass",
            )


CONDITIONS = (
    Condition("pod-unschedulable", ERROR, "a pod fits on no node", unschedulable),
    Condition("pod-not-noticed", ERROR, "no scheduler processes a pod", unnoticed),
    Condition("pod-image-not-found", ERROR, "a pod's image cannot be pulled", image),
    Condition("pod-crash-loop", ERROR, "a container exits after each start", crash_loop),
    Condition("pod-config-missing", ERROR, "a container needs a ConfigMap or Secret that is not there", config_error),
    Condition("pod-volume-missing", ERROR, "a pod's volume or sandbox cannot be set up", mount),
    Condition("pod-not-ready", WARNING, "a pod's readiness probe fails", not_ready),
    Condition("pod-liveness-failing", WARNING, "a pod is killed by its liveness probe", restarting),
    Condition("pod-stuck-terminating", WARNING, "a pod is stuck in Terminating", stuck_terminating),
    Condition("claim-pending", ERROR, "a claim finds no volume", claim_pending),
)
