"""Pure: reconstructs the path of a user's API request and all its consequences from the components' records.

kubectl → API server → etcd → watch → controller → scheduler → kubelet → runtime → proxy

Every time was recorded by its component, and is converted from that machine's clock to the host's. An object belongs to
the request if owner references or endpoints tie it to the request's object.
"""

from collections.abc import Iterator, Mapping
from dataclasses import asdict, dataclass, field
from typing import TypedDict

import orjson

from kubette.apimachinery import k8s, meta
from kubette.apimachinery.objects import Object
from kubette.stdx.clock_setting import UNSET, Setting
from kubette.stdx.mappings import get_in
from kubette.tools.trace import audit_records as audit
from kubette.tools.trace import request as trace_request
from kubette.tools.trace import story
from kubette.tools.trace.request import Ref

STEPS_MAX = 300
CHANGING = ("create", "update", "patch", "delete")
PROXY_METRIC = "kubeproxy_sync_proxy_rules_last_timestamp_seconds"
_DOES = {"create": "creates", "update": "updates", "patch": "patches", "delete": "deletes"}
_KNOWN_CONTROLLERS = ("deployment", "replicaset", "statefulset", "daemonset", "job", "cronjob", "endpointslice")


class Entry(TypedDict, total=False):
    """One member's record of a Raft entry, from etcd's `/debug/entries`."""

    index: int
    term: int
    leader: bool
    key: str
    revision: int
    appended: float
    synced: float
    committed: float


@dataclass(slots=True)
class Records:
    """The records of a journey, together with the machines that they come from."""

    requests: list[tuple[str, audit.Record]] = field(default_factory=list)  # audit records
    entries: dict[int, dict[str, Entry]] = field(default_factory=dict)  # by index and member
    # by revision: when a watch brought it, and the object
    seen: dict[tuple[Ref, int], tuple[float, Object]] = field(default_factory=dict)
    events: dict[str, k8s.Event] = field(default_factory=dict)
    # the units of started containers and sandboxes, by name
    units: dict[str, tuple[str, Object]] = field(default_factory=dict)
    syncs: dict[str, list[float]] = field(default_factory=dict)  # when kube-proxy had written its rules
    leaders: dict[str, str] = field(default_factory=dict)  # the machine of the scheduler and of the controller manager
    # The machines' clocks at the beginning. The empty name stands for the cluster's clock.
    clocks: dict[str, Setting] = field(default_factory=dict)

    def host_time(self, machine: str, time: float) -> float:
        clock = self.clocks.get(machine) or self.clocks.get("", UNSET)
        return clock.since + (time - clock.wall_at(clock.since)) / (clock.speed + clock.drift)


@dataclass(frozen=True, slots=True)
class Step:
    """One step of a journey. `record` is the line that shows it, and `source` is a name in `source_lines`."""

    time: float
    lane: str
    title: str
    detail: str
    process: str
    machine: str
    about: Ref
    record: str
    source: str


def is_of_a_person(request: audit.Record) -> bool:
    return not str(request["user"].get("username", "")).startswith("system:")


def is_change(request: audit.Record) -> bool:
    about = request.get("objectRef") or {}
    is_question = about.get("resource", "").endswith("reviews") or about.get("subresource") in (
        "exec",
        "attach",
        "portforward",
        "proxy",
        "token",
    )
    is_real = request["stage"] == audit.COMPLETE and "dryRun=" not in request["requestURI"]
    return bool(
        is_real and request["verb"] in CHANGING and about.get("resource") not in (None, "events") and not is_question
    )


def tell(records: Records) -> list[dict[str, object]]:
    """Return the steps in order of time, starting with a person's first request."""
    requests = sorted(records.requests, key=lambda each: records.host_time(each[0], audit.received(each[1])))
    asked = [(machine, request) for machine, request in requests if is_of_a_person(request)]
    if not asked:
        return []
    family = _family(records, {trace_request.about(request) for _, request in asked})
    steps: list[Step] = []
    for machine, request in requests:
        if not is_of_a_person(request) and trace_request.about(request) in family and audit.succeeded(request):
            steps += _consequence(records, machine, request)
    steps += [*_of_events(records, family), *_of_runtimes(records, family), *_of_proxies(records, steps)]
    effects = [step.time for step in steps]
    steps = [step for machine, request in asked for step in _request(records, machine, request, effects)] + steps
    begins = steps[0].time
    return [
        {**asdict(step), "about": step.about._asdict()}
        for step in sorted(steps, key=lambda step: step.time)
        if step.time >= begins
    ][:STEPS_MAX]


def _named(ref: Ref) -> str:
    return f"{ref.resource}/{ref.name}"


def _line(record: Mapping[str, object]) -> str:
    return orjson.dumps(record).decode()


def _family(records: Records, roots: set[Ref]) -> set[Ref]:
    ties: dict[Ref, set[Ref]] = {}
    for (ref, _), (_, obj) in records.seen.items():
        targets = [endpoint.get("targetRef") for endpoint in obj.get("endpoints") or ()]
        for other in filter(None, (*meta.owner_references(obj), *targets)):
            tied = Ref(f"{other.get('kind', '').lower()}s", ref.namespace, other.get("name", ""))
            ties.setdefault(ref, set()).add(tied)
            ties.setdefault(tied, set()).add(ref)
    family = set[Ref]()
    new = roots
    while new:
        family |= new
        new = {tied for ref in new for tied in ties.get(ref, ())} - family
    return family


def _written(records: Records, machine: str, request: audit.Record) -> dict[str, Entry]:
    """Return the entry that a request put into etcd's log, as each member has it."""
    ending = trace_request.about(request).key_ending
    begins, ends = (records.host_time(machine, time) for time in (audit.received(request), audit.completed(request)))
    for _, members in sorted(records.entries.items()):
        if any(entry.get("key", "").endswith(ending) for entry in members.values()):
            first = min(
                (records.host_time(name, entry["appended"]) for name, entry in members.items() if "appended" in entry),
                default=0.0,
            )
            if begins <= first <= ends:
                return members
    return {}


def _revision(members: dict[str, Entry]) -> int:
    return max((int(entry.get("revision", 0)) for entry in members.values()), default=0)


def _request(records: Records, machine: str, request: audit.Record, effects: list[float]) -> Iterator[Step]:
    ref = trace_request.about(request)
    way = trace_request.read(request)
    answer = request.get("responseStatus") or {}
    received = records.host_time(machine, way.received)

    def step(time: float, lane: str, title: str, detail: str, source: str) -> Step:
        on_host = records.host_time(machine, time)
        return Step(on_host, lane, title, detail, "kube-apiserver", machine, ref, _line(request), source)

    asked = f"{way.path}, by {way.client.partition('/')[0] or 'a client'}"
    yield step(way.received, "kubectl", f"Asks to {request['verb']} {_named(ref)}", asked, "request")
    yield step(way.authenticated, "API server", "Authenticated", way.credential, "authentication")
    verdict = "Authorized" if way.decision == "allow" else "Forbidden"
    yield step(way.authorized, "API server", verdict, way.reason, "authorization")
    members = _written(records, machine, request)
    if audit.succeeded(request):
        took = audit.took(request, "admission")
        detail = (
            f"defaults, admission and validation took {took * 1000:.1f} ms" if took else "its time was not recorded"
        )
        yield step(way.admitted, "API server", "Admitted", detail, "admission")
        in_etcd = sorted(_in_etcd(records, members, ref), key=lambda each: each.time)
        yield from in_etcd
        if seen := records.seen.get((ref, _revision(members))):
            # Nothing records when a watch delivered an event. It did so before this page saw the event or a watcher
            # acted.
            committed = next((each.time for each in in_etcd if each.source == "quorum"), received)
            time = min([seen[0], *(effect for effect in effects if effect > committed)])
            detail = f"revision {_revision(members)} goes to all who watch {ref.resource}"
            record = _line(
                {
                    "object": {
                        "kind": seen[1].get("kind"),
                        "name": ref.name,
                        "resourceVersion": meta.resource_version(seen[1]),
                    }
                }
            )
            yield Step(time, "watch", "Watchers are told", detail, "kube-apiserver", machine, ref, record, "watch")
    title = f"{'Answered' if audit.succeeded(request) else 'Refused'}: {answer.get('code')}"
    yield step(way.completed, "kubectl", title, answer.get("message") or answer.get("reason", ""), "answer")


def _in_etcd(records: Records, members: dict[str, Entry], ref: Ref) -> Iterator[Step]:
    for name, entry in members.items():
        told = []
        if entry["leader"] and "appended" in entry:
            detail = f"the leader appends entry {entry['index']} in term {entry['term']}"
            told.append((entry["appended"], "Proposed", detail, "proposal"))
        if "synced" in entry and "appended" in entry:
            detail = f"written and synced in {(entry['synced'] - entry['appended']) * 1000:.1f} ms"
            told.append((entry["synced"], f"fsync on {name}", detail, "fsync"))
        if entry["leader"] and "committed" in entry:
            detail = f"a majority has it on disk: committed as revision {_revision(members)}"
            told.append((entry["committed"], "Quorum", detail, "quorum"))
        for time, title, detail, source in told:
            yield Step(records.host_time(name, time), "etcd", title, detail, "etcd", name, ref, _line(entry), source)


def _consequence(records: Records, machine: str, request: audit.Record) -> Iterator[Step]:
    """Yield the step for a component's request. A controller's status update is not a step."""
    ref = trace_request.about(request)
    user = audit.user(request)
    subresource = request["objectRef"].get("subresource", "")
    revision = _revision(_written(records, machine, request))
    obj = records.seen.get((ref, revision), (0.0, {}))[1]
    time = records.host_time(machine, audit.received(request))
    stored = f"revision {revision}" if revision else ""
    does = f"{_DOES[request['verb']]} {_named(ref)}"

    def step(lane: str, title: str, detail: str, process: str, source: str) -> Step:
        host = user.removeprefix(story.NODE_PREFIX) if process == "kubelet" else records.leaders.get(process, "")
        return Step(time, lane, title, detail, process, host, ref, _line(request), source)

    if subresource == "binding":
        node = get_in(obj, "spec", "nodeName", default="a node")
        yield step("scheduler", f"Binds {ref.name} to {node}", stored, "kube-scheduler", "scheduler")
    elif user.startswith(story.NODE_PREFIX):
        phase = get_in(obj, "status", "phase", default="its status")
        state = "Ready" if meta.is_condition_true(obj, "Ready") else phase
        title = f"Reports {ref.name}: {state}" if subresource == "status" else does.capitalize()
        yield step("kubelet", title, stored, "kubelet", "status")
    elif subresource != "status" and ref.resource != "endpoints":
        who = user.rpartition(":")[2]
        source = next((name for name in _KNOWN_CONTROLLERS if who == f"{name}-controller"), "controller")
        detail = ", ".join(filter(None, (who, stored)))
        yield step("controller", does.capitalize(), detail, "kube-controller-manager", source)


def _of_events(records: Records, family: set[Ref]) -> Iterator[Step]:
    for event in records.events.values():
        about = event.get("involvedObject") or {}
        reason = event.get("reason", "")
        ref = Ref("pods", about.get("namespace", ""), about.get("name", ""))
        if about.get("kind") != "Pod" or ref not in family:
            continue
        record = _line({name: event.get(name) for name in ("type", "reason", "message", "source", "involvedObject")})
        if reason == "FailedScheduling":
            lane = "scheduler"
            process = "kube-scheduler"
            machine = records.leaders.get("kube-scheduler", "")
        elif get_in(event, "source", "component") == "kubelet" and story.is_step(event):
            lane = "kubelet"
            process = "kubelet"
            machine = event["source"].get("host", "")
        else:
            continue
        time = records.host_time(machine, story.event_time(event))
        yield Step(time, lane, f"{reason}: {ref.name}", event.get("message", ""), process, machine, ref, record, lane)


def _of_runtimes(records: Records, family: set[Ref]) -> Iterator[Step]:
    containers = {
        f"cri-{status.get('containerID', '').rpartition('/')[2]}.scope": (ref, status["name"])
        for (ref, _), (_, obj) in records.seen.items()
        if ref.resource == "pods"
        for kind in ("initContainerStatuses", "containerStatuses")
        for status in get_in(obj, "status", kind) or ()
    }
    for name, (machine, unit) in records.units.items():
        namespace, _, pod = unit["Description"].removeprefix("cri sandbox ").partition("/")
        ref, container = containers.get(name, (Ref("pods", namespace, pod), ""))
        if ref in family:
            title = f"Container {container} runs" if container else f"Sandbox of {ref.name} is up"
            detail = f"process {unit['MainPID']}" + ("" if container else " holds the pod's namespaces")
            record = _line(
                {
                    field: unit[field]
                    for field in ("Id", "Description", "ActiveState", "MainPID", "ActiveEnterTimestamp")
                }
            )
            time = records.host_time(machine, unit["ActiveEnterTimestamp"])
            yield Step(
                time,
                "runtime",
                title,
                detail,
                "containerd",
                machine,
                ref,
                record,
                "container" if container else "sandbox",
            )


def _of_proxies(records: Records, steps: list[Step]) -> Iterator[Step]:
    """Yield each machine's first rules after the last change of endpoints. A slice's later cleanup is no change."""
    changes = [step for step in steps if step.about.resource == "endpointslices"]
    last = max(changes, key=lambda step: (not step.title.startswith("Deletes"), step.time), default=None)
    for machine, times in records.syncs.items():
        if last is not None and (
            time := next((each for each in times if records.host_time(machine, each) > last.time), None)
        ):
            detail = "the Service's address leads to its ready pods"
            record = f"{PROXY_METRIC} {time}"
            yield Step(
                records.host_time(machine, time),
                "proxy",
                f"Rules written on {machine}",
                detail,
                "kube-proxy",
                machine,
                last.about,
                record,
                "proxy",
            )
