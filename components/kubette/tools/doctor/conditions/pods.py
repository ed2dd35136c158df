"""Pure: finds why a pod does not run, from its status, its events and the objects that it refers to."""

import re
from collections.abc import Iterator

from kubette.api import node_selectors, taints, volumes
from kubette.apimachinery import k8s, meta
from kubette.client import resources
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import reading
from kubette.tools.doctor.facts import CONTROL_PLANE, Facts
from kubette.tools.doctor.finding import ERROR, WARNING, Condition, Seen

UNSCHEDULED_S = 10.0
_USER_PRIORITY_MAX = 1_000_000_000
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
# These errors of a pull say nothing against the image's name.
_PULL_ADVICE = (
    (r"x509|HTTP response to HTTPS", "look at the registry's CA and scheme in the node's /etc/containerd/certs.d"),
    (r"dial tcp|connection re|i/o timeout", "check that the registry runs, and that the node can reach it"),
    (r"401 Unauthorized|403 Forbidden|no basic auth", "check the pod's imagePullSecrets"),
    (r"Too Many Requests|toomanyrequests", "the registry limits your pulls, so wait or log in"),
)
# The first match gives the advice. Cordons and taints come last, because they keep pods off some nodes on purpose.
_PHRASES = (
    (
        r"volume node affinity conflict|PersistentVolume's node affinity",
        "its volume cannot be used on the nodes that could take it",
        "the pod can run only where its volume is: kubectl describe pv; kubectl get nodes",
    ),
    (
        r"Insufficient (\S+)",
        "nodes have less {0} left than the pod requests",
        "lower resources.requests, or make room: kubectl describe nodes",
    ),
    (
        r"didn't match Pod's node affinity/selector",
        "nodes lack the labels that nodeSelector or nodeAffinity ask for",
        "kubectl get nodes --show-labels",
    ),
    (r"didn't have free ports", "the hostPort is taken", "kubectl get pods -A -o wide"),
    (
        r"didn't match pod (?:anti-)?affinity rules",
        "pod affinity or anti-affinity rules nodes out",
        "look at spec.affinity",
    ),
    (r'persistentvolumeclaim "(\S+?)" not found', "the claim {0} does not exist", "kubectl get pvc; create it"),
    (r"unbound immediate PersistentVolumeClaims", "a claim has no volume yet", "kubectl get pvc; kubectl describe pvc"),
    (r"no nodes available", "the cluster has no node that takes pods", "kubectl get nodes"),
    (r"Too many pods", "nodes have as many pods as they may have", "kubectl describe nodes"),
    (r"were unschedulable", "nodes are cordoned", "kubectl get nodes"),
    (
        r"untolerated taint \{([^}:,]+)",
        "nodes have the taint {0} and the pod does not tolerate it",
        "compare its tolerations with the taints: kubectl describe nodes",
    ),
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
            decoded = sorted(_decoded(reason, pod) for reason in _reasons(named))
            why = "; ".join([*_volume_places(facts, pod), *(why for _, why, _ in decoded)])
            if "free ports" in message and (winner := _outranking(facts, pod)):
                what = f"it is Pending, because {_where(winner)} has its hostPort and a higher priority"
                yield Seen(_where(pod), what, why, "kubectl get priorityclasses", is_note=True)
            else:
                yield Seen(_where(pod), f"Pending: {message}", why, decoded[0][2])


def _outranking(facts: Facts, pod: k8s.Pod) -> k8s.Pod | None:
    """Return a pod that has this one's hostPort because the user has ranked it higher."""
    wanted = {port["hostPort"] for port in reading.declared_ports([pod]) if port.get("hostPort")}
    for other in facts.all(resources.PODS):
        is_higher = pod["spec"].get("priority", 0) < other["spec"].get("priority", 0) <= _USER_PRIORITY_MAX
        if is_higher and other["spec"].get("nodeName"):
            if any(port.get("hostPort") in wanted for port in reading.declared_ports([other])):
                return other
    return None


def _reasons(message: str) -> list[str]:
    """Split a scheduler's message into its reasons. What follows the first sentence is about preemption."""
    sentence = re.sub(r"^\d+/\d+ nodes are available: ", "", message).partition(". ")[0]
    return re.split(r", (?=\d+ )", sentence.removesuffix("."))


def _decoded(reason: str, pod: k8s.Pod) -> tuple[int, str, str]:
    """Return a reason's rank, its explanation and its advice. An unknown reason is quoted, and comes first."""
    for rank, (pattern, why, advice) in enumerate(_PHRASES):
        if found := re.search(pattern, reason):
            return rank, why.format(*found.groups()), advice
    return -1, f"the scheduler says: {reason}", _describe(pod)


def _volume_places(facts: Facts, pod: k8s.Pod) -> Iterator[str]:
    """Say to which nodes the pod's volumes tie it. The scheduler gives only its first reason for each node."""
    for name in volumes.claims_of(pod):
        claim = facts.find(resources.PERSISTENTVOLUMECLAIMS, f"{meta.namespace(pod)}/{name}")
        volume = facts.find(resources.PERSISTENTVOLUMES, get_in(claim, "spec", "volumeName") or "")
        if required := get_in(volume, "spec", "nodeAffinity", "required"):
            nodes = [_with_state(node) for node in facts.all(resources.NODES) if _is_selected(node, required)]
            yield f"the volume of its claim {name} is only on {', '.join(nodes) or 'a node that does not exist'}"


def _is_selected(node: k8s.Node, selector: k8s.NodeSelector) -> bool:
    terms = selector.get("nodeSelectorTerms") or ()
    return any(node_selectors.term_matches(term, meta.labels(node), meta.name(node)) for term in terms)


def _with_state(node: k8s.Node) -> str:
    if get_in(node, "spec", "unschedulable"):
        return f"{meta.name(node)} (cordoned)"
    return meta.name(node) if meta.is_condition_true(node, "Ready") else f"{meta.name(node)} (NotReady)"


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
            told = _pull_error(facts, pod, wanted, waiting.get("message") or "")
            cause = told.rpartition('": ')[2]  # What comes before it only repeats the image and its URL.
            why = f'the image "{wanted}" cannot be pulled: {cause}'
            advice = next((advice for pattern, advice in _PULL_ADVICE if re.search(pattern, told)), None)
            if advice is None:
                why += near
            yield Seen(_where(pod), f"{waiting['reason']}: {told}", why, advice or _describe(pod))


def _pull_error(facts: Facts, pod: k8s.Pod, image: str, message: str) -> str:
    """Return the runtime's error. During a back-off, an older kubelet has it only in an event."""
    if told := re.sub(r'^Back-off pulling image "[^"]*"(: )?', "", message):
        return told
    return next((each for each in reading.event_messages(facts, pod, "Failed") if f'"{image}"' in each), message)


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
        elif ended.get("reason") == "StartError" and message:
            why = f"the runtime cannot start it: {message}"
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
                remedy = f"bring {node} back, because its containers may still run: kubectl describe node {node}"
            else:
                why = "its kubelet has not reported the end of its containers"
                remedy = f"on {node}: journalctl -u kubelet -n 20"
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
            reasons = ("ProvisioningFailed", "VolumeMismatch", "FailedBinding", "WaitForPodScheduled")
            told = reading.event_messages(facts, claim, *reasons)
            if told := told or reading.event_messages(facts, claim, "ExternalProvisioning", "WaitForFirstConsumer"):
                why = f"its controller says: {told[0]}"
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
