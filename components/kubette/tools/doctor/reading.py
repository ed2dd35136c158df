"""Pure: helpers that several conditions use to read objects and logs."""

import base64
import difflib
import math
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import TypeVar

from kubette.api import pod_containers
from kubette.apimachinery import k8s, meta
from kubette.apimachinery.objects import Object
from kubette.client import resources
from kubette.stdx import go_time, go_yaml
from kubette.stdx.mappings import get_in
from kubette.tools.doctor.facts import Facts, Machine

_Item = TypeVar("_Item")
_Key = TypeVar("_Key")
_ERR = re.compile(r'\berr="((?:[^"\\]|\\.)*)"')
_OF_ZAP = re.compile(r'"(?:msg|error|environment-variable)":"((?:[^"\\]|\\.)*)"')
_FAILURE = re.compile(
    r"\A([EF]\d{4} |(?i:error|fatal|panic)\b|containerd: |\S+\.service: Failed (at step|to load environment))"
    r'|"level":"(error|panic|fatal)"|"msg":"failed to verify flags"|\[ALERT\].*(cannot|parsing)|\[emerg\]'
)
_RECENT_S = 30
_KLOG = re.compile(r'^[IWEF]\d{4} \S+ +\d+ \S+\] "?')


def grouped(items: Iterable[_Item], key: Callable[[_Item], _Key]) -> dict[_Key, list[_Item]]:
    groups: dict[_Key, list[_Item]] = {}
    for item in items:
        groups.setdefault(key(item), []).append(item)
    return groups


def container_statuses(pod: k8s.Pod) -> list[k8s.ContainerStatus]:
    status = pod.get("status") or {}
    return [*(status.get("initContainerStatuses") or ()), *(status.get("containerStatuses") or ())]


def condition(obj: k8s.KubeObject | Object, kind: str) -> k8s.AnyCondition:
    """Return the object's condition of that type, or an empty dict."""
    return meta.condition(obj, kind) or {}


def moment(text: object) -> float:
    """Convert an RFC 3339 timestamp to Unix time, or return 0 if there is none."""
    try:
        return go_time.parse_datetime(str(text)).timestamp()
    except ValueError:
        return 0.0


def age_s(obj: k8s.KubeObject | Object, now: float) -> float:
    return now - moment(get_in(obj, "metadata", "creationTimestamp"))


def valid_tokens(facts: Facts) -> Iterator[str]:
    """Yield the IDs of the bootstrap tokens that have not expired."""
    for secret in facts.all(resources.SECRETS):
        data = secret.get("data") or {}
        if secret.get("type") == "bootstrap.kubernetes.io/token":
            expiration = base64.b64decode(data.get("expiration") or "").decode(errors="replace")
            if not expiration or moment(expiration) > facts.now:
                yield base64.b64decode(data.get("token-id") or "").decode(errors="replace")


def near(wrong: str, known: Iterable[str]) -> str:
    """Return a suggestion such as `; did you mean "nginx"?` if a known word is close."""
    close = difflib.get_close_matches(wrong, sorted(set(known)), 1, 0.75)
    return f'; did you mean "{close[0]}"?' if close else ""


def pods_of(facts: Facts, service: k8s.Service) -> list[k8s.Pod]:
    """Return the pods that a Service's selector matches."""
    selector = get_in(service, "spec", "selector") or {}
    inside = (pod for pod in facts.all(resources.PODS) if meta.namespace(pod) == meta.namespace(service))
    return [pod for pod in inside if selector and selector.items() <= meta.labels(pod).items()]


def system_pods(facts: Facts, app: str) -> list[k8s.Pod]:
    pods = (pod for pod in facts.all(resources.PODS) if meta.namespace(pod) == "kube-system")
    named = (pod for pod in pods if app in (meta.labels(pod).get("k8s-app"), meta.labels(pod).get("component")))
    return [pod for pod in named if not meta.is_being_deleted(pod)]


def declared_ports(pods: Iterable[k8s.Pod]) -> list[k8s.ContainerPort]:
    containers = [container for pod in pods for container in pod_containers.without_ephemeral(pod["spec"])]
    return [port for container in containers for port in container.get("ports") or ()]


def event_time(event: k8s.Event) -> float:
    """Return when an event last happened."""
    return moment(get_in(event, "series", "lastObservedTime") or event.get("lastTimestamp") or event.get("eventTime"))


def events(facts: Facts, uid: str, *reasons: str) -> list[k8s.Event]:
    """Return an object's events with these reasons, the newest first."""
    events = [each for each in facts.all(resources.EVENTS) if get_in(each, "involvedObject", "uid") == uid]
    events.sort(key=event_time)
    return [each for each in reversed(events) if each.get("reason") in reasons]


def event_messages(facts: Facts, obj: k8s.KubeObject, *reasons: str) -> list[str]:
    """Return what an object's events with these reasons say, the newest first."""
    return [each.get("message") or "" for each in events(facts, meta.uid(obj), *reasons)]


def slices_by_service(slices: Iterable[k8s.EndpointSlice]) -> dict[str, list[k8s.EndpointSlice]]:
    """Return the EndpointSlices by the key of their Service."""
    return grouped(slices, lambda each: f"{meta.namespace(each)}/{meta.labels(each).get('kubernetes.io/service-name')}")


def ready_endpoints(slices: Iterable[k8s.EndpointSlice]) -> list[k8s.Endpoint]:
    endpoints = (endpoint for each in slices for endpoint in each.get("endpoints") or ())
    return [endpoint for endpoint in endpoints if get_in(endpoint, "conditions", "ready") is not False]


def awaits_cni(facts: Facts) -> bool:
    """Return whether the network plugin was left to the user, who has not installed one yet."""
    is_installed = any(path.startswith("/etc/cni/net.d/") for machine in facts.machines for path in machine.files)
    return not facts.wants_cni and not is_installed


def recent(facts: Facts, lines: Iterable[str]) -> list[str]:
    """Return the klog lines of the last half minute. They name no time zone, and a container may have UTC."""
    return [line for line in lines if _is_at(line, facts.now) or _is_at(line, facts.now + facts.utc_offset_s)]


def _is_at(line: str, now: float) -> bool:
    stamp = re.match(r"[IWEF]\d{4} (\d\d):(\d\d):(\d\d)", line)
    logged_s = int(stamp[1]) * 3600 + int(stamp[2]) * 60 + int(stamp[3]) if stamp else math.nan
    return (now + _RECENT_S - logged_s) % 86400 < 2 * _RECENT_S


def last_run(journal: Sequence[str]) -> Sequence[str]:
    """Return what a unit logged in its latest run that failed, or the whole journal if none did."""
    ends = [index for index, line in enumerate(journal) if ".service: Failed with result" in line]
    if not ends:
        return journal
    earlier = [index for index, line in enumerate(journal[: ends[-1]]) if index in ends or line.startswith("Stopped ")]
    return journal[max(earlier, default=0) : ends[-1]]


def last_error(lines: Iterable[str]) -> str:
    """Return the last line that reports a failure. For a klog line with an `err`, return that value unquoted."""
    told = ""
    for line in re.split(r"\n(?!\t| >)", "\n".join(lines)):  # klog indents the lines of a long value.
        if _FAILURE.search(line):
            told = line
    if " err=<\n" in told:
        return told.split("\n")[1].strip()
    told = told.partition("\n")[0]
    if told.startswith('{"level":') and (parts := _OF_ZAP.findall(told)):
        return ": ".join(parts).replace('\\"', '"')
    quoted = _ERR.search(told)
    if quoted and told[0] in "EF":
        return quoted[1].replace('\\"', '"')
    return _KLOG.sub("", told).removeprefix("Error: ").strip()


def last_unit_error(machine: Machine, unit: str) -> str:
    return last_error(last_run(machine.journals.get(unit, ())))


def kubeconfig_server(text: str) -> str:
    """Return the server of a kubeconfig's current context, or else of its first cluster, or else an empty string.

    The client's own reader would refuse a file that has any other mistake.
    """
    try:
        document = go_yaml.load(text)
        contexts = {entry.get("name"): entry.get("context") for entry in document.get("contexts") or ()}
        current = get_in(contexts, document.get("current-context"), "cluster")
        clusters = document["clusters"]
        chosen = next((entry for entry in clusters if entry.get("name") == current), clusters[0])
        return str(chosen["cluster"]["server"] or "")
    except (go_yaml.YamlError, LookupError, TypeError, AttributeError):
        return ""  # The client that uses such a file fails, and that is reported.
