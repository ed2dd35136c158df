"""Pure: finds why a pod does not run, from its status, its events and the objects that it refers to."""

import re
from collections.abc import Iterator

from kubette.apimachinery import k8s, meta
from kubette.client import resources
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import pod_states, reading
from kubette.tools.doctor.conditions import references
from kubette.tools.doctor.facts import Facts
from kubette.tools.doctor.finding import Seen
from kubette.tools.doctor.parts import OBJECTS, POD, WORKLOAD, needed_by

_STUCK_S = 30.0
_OUT_OF_SERVICE = "node.kubernetes.io/out-of-service with the effect NoExecute, which releases its pods and volumes"
_SETUP_FAILURES = ("FailedMount", "FailedAttachVolume", "FailedCreatePodSandBox")
_STARTING = ("ContainerCreating", "PodInitializing")
_SANDBOX_ID = re.compile(r"[0-9a-f]{64}")
_PULL_FAILURES = ("ErrImagePull", "ImagePullBackOff", "InvalidImageName", "ErrImageNeverPull")
_CHECK_IMAGE = "check the image's name and its registry; for an image that you have built, see kubette load --help"


def _waiting(facts: Facts, *reasons: str) -> Iterator[tuple[k8s.Pod, k8s.ContainerStatus, k8s.ContainerStateWaiting]]:
    for pod, status in pod_states.containers(facts):
        if (waiting := get_in(status, "state", "waiting")) and waiting.get("reason") in reasons:
            yield pod, status, waiting


@OBJECTS.error("pod-image-not-found", "a pod's image cannot be pulled")
def image(facts: Facts) -> Iterator[Seen]:
    for pod, status, waiting in _waiting(facts, *_PULL_FAILURES):
        wanted = status.get("image") or ""
        # During a back-off, an older kubelet has the runtime's error only in an event.
        events = (each for each in reading.event_messages(facts, pod, "Failed") if f'"{wanted}"' in each)
        message = waiting.get("message") or ""
        told = re.sub(r'^Back-off pulling image "[^"]*"(: )?', "", message) or next(events, message)
        cause = told.rpartition('": ')[2]  # What comes before it only repeats the image and its URL.
        why = f'the image "{wanted}" cannot be pulled: {cause}'
        for secret in pod["spec"].get("imagePullSecrets") or ():
            if missing := references.absence(facts, "Secret", meta.namespace(pod), secret.get("name", "")):
                why += f"; it names a pull secret, but {missing}"
        yield Seen(pod_states.where(pod), f"{waiting['reason']}: {told}", why, _CHECK_IMAGE)


def _missing_object(facts: Facts, pod: k8s.Pod, message: str) -> str | None:
    if found := re.search(r'(configmap|secret) "(\S+?)" not found', message):
        kind = "Secret" if found[1] == "secret" else "ConfigMap"
        mended = f"the {kind} exists by now, and the kubelet will try again"
        return references.absence(facts, kind, meta.namespace(pod), found[2]) or mended
    if found := re.search(r"couldn't find key (\S+) in (ConfigMap|Secret) (\S+)", message):
        key, kind, name = found.groups()
        source = next((each for each in facts.listed(f"{kind.lower()}s") if meta.key(each) == name), {})
        return f"the {kind} has no key {key}{reading.near(key, source.get('data') or ())}"
    return None


@OBJECTS.error("pod-config-missing", "a container lacks a ConfigMap, a Secret or a setting")
def config_error(facts: Facts) -> Iterator[Seen]:
    for pod, status, waiting in _waiting(facts, "CreateContainerConfigError", "CreateContainerError"):
        message = waiting.get("message") or ""
        why = _missing_object(facts, pod, message) or f"the kubelet cannot prepare container {status['name']}"
        yield Seen(pod_states.where(pod), f"{waiting['reason']}: {message}", why, pod_states.describe(pod))


@POD.warning("pod-hook-waiting", "a postStart hook does not return")
def _hook_waiting(facts: Facts) -> Iterator[Seen]:
    for pod, status, waiting in _waiting(facts, *_STARTING):
        has_hook = get_in(pod_states.container_of(pod, status), "lifecycle", "postStart")
        is_late = reading.age_s(pod, facts.now) > _STUCK_S
        running = ((c.pod, c.name) for m in facts.powered for c in m.containers if c.state == "CONTAINER_RUNNING")
        if has_hook and is_late and (meta.name(pod), status["name"]) in running:
            why = f"container {status['name']} runs, but counts as started only when its postStart hook has returned"
            yield Seen(pod_states.where(pod), waiting["reason"], why, "let the hook return")


@POD.error("pod-volume-missing", "a pod's volume or sandbox cannot be set up")
def mount(facts: Facts) -> Iterator[Seen]:
    pending = {meta.key(pod): pod for pod, _, _ in _waiting(facts, *_STARTING)}
    seen = {}
    for pod in pending.values():
        if meta.is_condition_true(pod, "PodReadyToStartContainers"):
            continue  # Its volumes and its sandbox are there by now.
        for event in reversed(reading.events(facts, meta.uid(pod), *_SETUP_FAILURES)):
            message = str(event.get("message"))
            why = _missing_object(facts, pod, message) or "its containers wait for this, and the kubelet keeps trying"
            # Each attempt has a new sandbox, whose id would make the same failure look like another.
            key = (pod_states.where(pod), _SANDBOX_ID.sub("", message.removeprefix("(combined from similar events): ")))
            what = f"{event['reason']}: {message}"
            seen[key] = Seen(pod_states.where(pod), what, why, pod_states.describe(pod), needs=needed_by(pod))
    yield from seen.values()


@WORKLOAD.warning("pod-stuck-terminating", "a pod is stuck in Terminating", resources.PODS)
def stuck_terminating(facts: Facts, pod: k8s.Pod) -> Iterator[Seen]:
    metadata = pod["metadata"]
    due = reading.moment(metadata.get("deletionTimestamp"))
    if due and facts.now - due > _STUCK_S:
        node = get_in(pod, "spec", "nodeName")
        ready = reading.condition(facts.find(resources.NODES, node or "") or {}, "Ready")
        why = "its node is Ready, and no finalizer holds it"
        remedy = ""
        if metadata.get("finalizers"):
            why = f"finalizers hold it: {', '.join(metadata['finalizers'])}"
            remedy = "the controller that set them must remove them"
        elif ready.get("status") != "True":
            why = f"its node {node} is not Ready: only its kubelet can say that the containers have ended"
            remedy = f"bring that node back; only if it is surely off, give it the taint {_OUT_OF_SERVICE}"
        yield Seen(pod_states.where(pod), "Terminating", why, remedy)
