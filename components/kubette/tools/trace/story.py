"""Pure: reconstructs one pod's path through the cluster from audit records, events and etcd's log.

asked for → authenticated → authorized → admitted → written → noticed by the scheduler → bound → noticed by the kubelet
→ pulled → started → reported

Each time comes from its record. A request has the API server's time, and its annotations say how long each part took.
An event has its component's time, because upstream's event names end with the time in nanoseconds. Nothing records when
a watcher saw a change, so the time of its first reaction is used.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import cast

from kubette.api.caveats import LABEL as CAVEAT_LABEL
from kubette.apimachinery import k8s, meta, timestamps
from kubette.apimachinery.objects import Object
from kubette.stdx import tables
from kubette.stdx.mappings import get_in
from kubette.stdx.printable import printable
from kubette.tools.trace import audit_records as audit
from kubette.tools.trace import request
from kubette.tools.trace.audit_records import Record

NODE_PREFIX = "system:node:"
# Maps the kubelet's events during a successful start to the steps above.
STEPS_OF_EVENTS = {"Pulling": "pulling", "Pulled": "pulled", "Created": "created", "Started": "started"}


class MissingRecords(Exception):
    """The pod cannot be traced. The message says which record is missing, and a possible reason."""


@dataclass(frozen=True, slots=True)
class Write:
    """A conditional write in etcd's log. It took place if the key was at revision `expected`, where 0 means absent."""

    index: int
    term: int
    key: str
    expected: int
    value: Object


@dataclass(frozen=True, slots=True)
class Written:
    """A successful write, with the revision that it replaced (0 for a new key) and the revision that it created."""

    index: int
    term: int
    replaced: int
    revision: int
    value: k8s.Pod


@dataclass(frozen=True, slots=True)
class Records:
    """What was recorded about one pod. `owners` are the pod's controllers, the nearest first.

    `begins` is when the oldest record of the audit was made, None without any.
    """

    pod: k8s.Pod
    owners: tuple[k8s.KubeObject, ...] = ()
    events: tuple[k8s.Event, ...] = ()
    audit: tuple[Record, ...] = ()
    writes: tuple[Write, ...] = ()
    begins: float | None = None
    audit_trouble: str = ""


@dataclass(frozen=True, slots=True)
class Step:
    """One step on a pod's way. `time` is in seconds since the epoch."""

    time: float
    name: str
    by: str
    what: str
    details: Mapping[str, object] = field(default_factory=dict)


def etcd_key(obj: k8s.KubeObject) -> str:
    """Return the key under which the API server stores the object."""
    return "/registry" + request.Ref(f"{obj['kind'].lower()}s", meta.namespace(obj), meta.name(obj)).key_ending


def took_place(writes: Iterable[Write], obj: k8s.KubeObject) -> list[Written]:
    """Return the successful writes of this same object, in order.

    Each write names the revision that it replaces. If several name the same one, only the first in the log succeeded.
    The revision that a write created is the one that the next write names.
    """
    key = etcd_key(obj)
    uid = meta.uid(obj)
    now = int(meta.resource_version(obj))
    done: dict[int, Write] = {}
    for write in sorted(writes, key=lambda write: write.index):
        # Ignore the writes that came after the object was read.
        if write.key == key and meta.uid(write.value) == uid and write.expected < now:
            done.setdefault(write.expected, write)
    made = [*list(done)[1:], now]
    return [
        Written(write.index, write.term, write.expected, revision, cast(k8s.Pod, write.value))
        for write, revision in zip(done.values(), made, strict=False)
    ]


def _creating(written: Sequence[Written]) -> Written | None:
    return next((one for one in written if one.replaced == 0), None)


def tell(records: Records) -> list[Step]:
    """Return every recorded step in order. Raises MissingRecords if the pod's creation has no record."""
    pod = records.pod
    made = _creation(records, pod)
    if made is None:
        raise MissingRecords(_why_missing(records))
    steps = _owners(records, audit.received(made))
    written = took_place(records.writes, pod)
    on_the_node = list(_on_the_node(records, made, written))
    # Keep each effect after its cause. A watcher may act on a write before the response to the writer is complete.
    scheduling = list(_scheduling(records, made, written, _first(on_the_node)))
    steps += _request(made, pod, _creating(written), _first(scheduling))
    steps += [*scheduling, *on_the_node]
    # The sort is stable, so steps with the same time keep their logical order.
    return sorted(steps, key=lambda step: step.time)


def _first(steps: Sequence[Step]) -> float:
    return min((step.time for step in steps), default=float("inf"))


def _is_about(event: Record, resource: str, namespace: str, name: str | None, subresource: str = "") -> bool:
    about = event.get("objectRef") or {}
    found = about.get("resource"), about.get("namespace", ""), about.get("name"), about.get("subresource", "")
    return found == (resource, namespace, name, subresource)


def _creation(records: Records, obj: k8s.KubeObject) -> Record | None:
    """Return the request that made the object: the last that did, since a name may be used again."""
    named = max(_creations(records, obj, meta.name(obj)), key=audit.received, default=None)
    return named or min(_nameless_creations(records, obj), key=audit.received, default=None)


def _creations(records: Records, obj: k8s.KubeObject, name: str | None) -> list[Record]:
    resource = obj["kind"].lower() + "s"
    # Applying an object that does not exist creates it with a patch.
    return [
        event
        for event in records.audit
        if audit.succeeded(event)
        and event["verb"] in ("create", "patch")
        and int(event["responseStatus"]["code"]) == 201
        and _is_about(event, resource, meta.namespace(obj), name)
    ]


def _nameless_creations(records: Records, obj: k8s.KubeObject) -> list[Record]:
    """Return the requests that may have created the object. Upstream's audit log omits a name that was generated."""
    if not get_in(obj, "metadata", "generateName"):
        return []
    created = timestamps.parse_time(meta.creation_timestamp(obj))  # It has whole seconds.
    return [
        event
        for event in _creations(records, obj, None)
        if int(audit.received(event)) <= created <= audit.completed(event)
    ]


def caveats(records: Records) -> list[str]:
    """Return what the steps cannot tell if the API server is upstream's."""
    found = [
        "Upstream's API server does not record when it authenticated, authorized and admitted a request, "
        "so those steps show the request's start or end."
    ]
    alike = len(_nameless_creations(records, records.pod))
    if alike > 1 and not _creations(records, records.pod, meta.name(records.pod)):
        found.append(
            f"Its audit log omits generated names. {alike} requests may have created this pod, and the first is shown."
        )
    return found


def _why_missing(records: Records) -> str:
    pod = records.pod
    what = f"no audit record of the creation of pod/{meta.name(pod)} in namespace {meta.namespace(pod)}"
    if records.audit_trouble:
        return f"{what}: {records.audit_trouble}"
    if records.begins is None:
        return f"{what}: the audit log is empty"
    created = meta.creation_timestamp(pod)
    begins = timestamps.format_time(records.begins)
    if timestamps.parse_time(created) < records.begins:
        return f"{what}: it was created at {created}, and the audit log begins at {begins}"
    return f"{what}: the audit policy does not record such requests"


def _place(written: Written | None) -> str:
    """Describe a write's index and revision in etcd."""
    if written is None:
        return "etcd's log no longer has this entry"
    return f"index {written.index}, revision {written.revision}"


def _details(written: Written | None, **more: object) -> dict[str, object]:
    place = {"index": written.index, "term": written.term, "revision": written.revision} if written is not None else {}
    return {**place, **more}


def _owners(records: Records, seen: float) -> list[Step]:
    """Return the creation of each owner, the farthest first. Each precedes the request for what it owns."""
    steps: list[Step] = []
    for owner in records.owners:
        made = _creation(records, owner)
        if made is None:
            continue
        kind = str(owner["kind"]).lower()
        name = meta.name(owner)
        written = _creating(took_place(records.writes, owner))
        details = _details(written, auditID=made["auditID"])
        steps.append(
            Step(
                min(audit.completed(made), seen),
                f"{kind} written",
                audit.user(made),
                f"{kind}/{name}: {_place(written)}",
                details,
            )
        )
        seen = min(seen, audit.received(made))
    return steps[::-1]


def _request(made: Record, pod: k8s.Pod, written: Written | None, seen: float) -> Iterator[Step]:
    way = request.read(made, seen)
    name = made["user"].get("username", "")
    address = ", ".join(made.get("sourceIPs") or ())
    method = "PATCH" if made["verb"] == "patch" else "POST"
    asked = f"{method} {way.path} by {way.client} from {address}"
    yield Step(way.received, "asked for", name, asked, {"auditID": made["auditID"]})
    groups = ", ".join(made["user"].get("groups") or ())
    yield Step(way.authenticated, "authenticated", "kube-apiserver", f"{way.credential}; groups {groups}")
    if "impersonatedUser" in made:
        yield Step(way.authenticated, "impersonating", name, f"acts as {audit.user(made)}")
    verdict = ": ".join(filter(None, (way.decision, way.reason)))
    yield Step(way.authorized, "authorized", "kube-apiserver", verdict, {"reason": way.reason})
    marks = admission_marks(written.value if written is not None else pod)
    yield Step(way.admitted, "admitted", "kube-apiserver", "; ".join(marks) or "unchanged")
    key = etcd_key(pod)
    yield Step(way.completed, "written", "etcd", f"{key}: {_place(written)}", _details(written, key=key))


def admission_marks(pod: k8s.Pod) -> list[str]:
    """Return what admission has left in a pod that its author did not write."""
    spec = pod.get("spec") or {}
    marks = []
    if spec.get("serviceAccountName"):
        volume = next((v["name"] for v in spec.get("volumes") or () if v["name"].startswith("kube-api-access-")), "")
        marks.append(f"ServiceAccount: {spec['serviceAccountName']}" + (f", volume {volume}" if volume else ""))
    if "priority" in spec:
        marks.append(f"Priority: {spec['priority']}")
    defaults = [t for t in spec.get("tolerations") or () if str(t.get("key")).startswith("node.kubernetes.io/")]
    if seconds := {t["tolerationSeconds"] for t in defaults if t.get("tolerationSeconds") is not None}:
        marks.append(f"DefaultTolerationSeconds: {', '.join(f'{s}s' for s in sorted(seconds))}")
    return marks


def _watch(records: Records, user: str, until: float) -> str:
    """Return the watch through which `user` receives pods, according to the audit log."""
    opened = [
        audit.completed(event)
        for event in records.audit
        if event["verb"] == "watch"
        and event["stage"] == audit.STARTED
        and audit.user(event) == user
        and get_in(event, "objectRef", "resource") == "pods"
        and audit.completed(event) <= until
    ]
    return f"its watch of pods, open since {timestamps.format_time(max(opened))}" if opened else "its watch of pods"


def _scheduling(records: Records, made: Record, written: Sequence[Written], seen: float) -> Iterator[Step]:
    pod = records.pod
    for event in _events(records, "FailedScheduling"):
        yield Step(event_time(event), "not scheduled", _reporter(event), event.get("message", ""))
    if (made_with := _creating(written)) is not None and get_in(made_with.value, "spec", "nodeName"):
        return  # a static pod or a pod whose author named the node: there is nothing to schedule
    bindings = [
        event
        for event in records.audit
        if audit.succeeded(event)
        and event["verb"] == "create"
        and _is_about(event, "pods", meta.namespace(pod), meta.name(pod), "binding")
    ]
    bindings = [event for event in bindings if audit.received(event) >= audit.received(made)]
    if not bindings:
        return
    binding = min(bindings, key=audit.received)
    who = audit.user(binding)
    what = f"by {_watch(records, who, audit.received(binding))}; asks to bind it"
    yield Step(audit.received(binding), "noticed by the scheduler", who, what, {"auditID": binding["auditID"]})
    bound = next((one for one in written if get_in(one.value, "spec", "nodeName")), None)
    node = get_in(pod, "spec", "nodeName", default="")
    yield Step(
        max(audit.received(binding), min(audit.completed(binding), seen)),
        "bound",
        who,
        f"to {node}: {_place(bound)}",
        _details(bound, node=node),
    )


def _on_the_node(records: Records, made: Record, written: Sequence[Written]) -> Iterator[Step]:
    pod = records.pod
    node = get_in(pod, "spec", "nodeName")
    if not node:
        return
    kubelet = NODE_PREFIX + node
    events = [
        event
        for event in _events(records)
        if (event.get("reportingComponent") or get_in(event, "source", "component")) == "kubelet"
    ]
    patches = [
        event
        for event in records.audit
        if audit.succeeded(event)
        and event["verb"] in ("patch", "update")
        and audit.user(event) == kubelet
        and _is_about(event, "pods", meta.namespace(pod), meta.name(pod), "status")
        and audit.received(event) >= audit.received(made)
    ]
    patches.sort(key=audit.received)
    first = min([*(event_time(event) for event in events), *(audit.received(event) for event in patches)], default=None)
    acknowledged = get_in(pod, "status", "startTime")
    if first is not None:
        since = f"; startTime {acknowledged}" if acknowledged else ""
        yield Step(first, "noticed by the kubelet", kubelet, f"by {_watch(records, kubelet, first)}{since}")
    for event in events:
        name = STEPS_OF_EVENTS.get(event["reason"], event["reason"])
        yield Step(event_time(event), name, f"kubelet on {node}", _message(event), {"reason": event["reason"]})
    started = max((event_time(event) for event in events if event["reason"] == "Started"), default=None)
    if started is None:
        return
    report = next((event for event in patches if audit.received(event) >= started), None)
    if report is None:
        return
    running = next((one for one in written if _all_running(one.value)), None)
    status = running.value["status"] if running is not None else pod.get("status") or {}
    what = f"phase {status.get('phase')}, address {status.get('podIP')}: {_place(running)}"
    yield Step(audit.completed(report), "reported", kubelet, what, _details(running, auditID=report["auditID"]))
    ready = next((one for one in written if meta.is_condition_true(one.value, "Ready")), None)
    if ready is not None and (running is None or ready.index != running.index):
        later = next((event for event in patches if audit.completed(event) > audit.completed(report)), None)
        if later is not None:
            yield Step(audit.completed(later), "ready", kubelet, f"condition Ready: {_place(ready)}", _details(ready))


def _all_running(pod: k8s.Pod) -> bool:
    statuses = get_in(pod, "status", "containerStatuses") or []
    return bool(statuses) and all(
        "running" in (one.get("state") or {}) or "terminated" in (one.get("state") or {}) for one in statuses
    )


def _events(records: Records, *reasons: str) -> list[k8s.Event]:
    """Return the pod's own events, in order."""
    mine = [event for event in records.events if get_in(event, "involvedObject", "uid") == meta.uid(records.pod)]
    steps = filter(is_step, mine)
    return sorted((event for event in steps if not reasons or event["reason"] in reasons), key=event_time)


def _reporter(event: k8s.Event) -> str:
    return str(event.get("reportingComponent") or get_in(event, "source", "component") or "")


def _message(event: k8s.Event) -> str:
    """Return an event's message and, if it was repeated, the count and the last time."""
    count = int(event.get("count") or 1)
    return f"{event.get('message', '')}" + (
        f" ({count} times until {event['lastTimestamp'][11:19]})" if count > 1 else ""
    )


def is_step(event: k8s.Event) -> bool:
    """Return whether an event belongs in a timeline. A caveat does not, because its time has only whole seconds."""
    return CAVEAT_LABEL not in meta.labels(event)


def event_time(event: k8s.Event) -> float:
    """Return when an event first happened, to the nanosecond if its name has client-go's timestamp suffix."""
    _, dot, suffix = meta.name(event).rpartition(".")
    first = event.get("eventTime") or event.get("firstTimestamp") or meta.creation_timestamp(event)
    stamp = timestamps.parse_time(first)
    if dot:
        try:
            named = int(suffix, 16) / 1e9
        except ValueError:
            return stamp
        if abs(named - stamp) < 2:
            return named
    return stamp


def render(pod: k8s.Pod, steps: Sequence[Step]) -> str:
    """Return the table that is printed: time, milliseconds since the request, step, who, what."""
    zero = next(step.time for step in steps if step.name == "asked for")
    rows = [
        ("TIME", "MS", "STEP", "BY", "WHAT"),
        *(
            (
                timestamps.format_micro_time(s.time)[11:-1],
                f"{(s.time - zero) * 1000:+.1f}",
                s.name,
                printable(s.by),
                s.what,
            )
            for s in steps
        ),
    ]
    widths = tables.column_widths(rows)[:4]
    lines = [f"pod/{meta.name(pod)} in namespace {meta.namespace(pod)}, {timestamps.format_time(zero)[:10]} (UTC)", ""]
    for time, ms, name, by, what in rows:
        lines.append(
            (
                f"{time.ljust(widths[0])}   {ms.rjust(widths[1])}   {name.ljust(widths[2])}   "
                f"{by.ljust(widths[3])}   {what}"
            ).rstrip()
        )
    return printable(*lines)


def as_json(pod: k8s.Pod, steps: Sequence[Step]) -> dict[str, object]:
    shown = [
        {
            "time": timestamps.format_micro_time(step.time),
            "step": step.name,
            "by": step.by,
            "what": step.what,
            **({"details": step.details} if step.details else {}),
        }
        for step in steps
    ]
    return {"namespace": meta.namespace(pod), "name": meta.name(pod), "uid": meta.uid(pod), "steps": shown}
