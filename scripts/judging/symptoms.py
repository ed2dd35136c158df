"""What a person sees of a broken cluster, and how two such observations differ. Nothing here does I/O."""

import re
from dataclasses import dataclass, field

from judging.breakages import API, Breakage


@dataclass(frozen=True, slots=True)
class Symptoms:
    """The texts are kept as they were seen, so that a saved observation outlives a change of the comparison."""

    recipe: str = ""
    units: list[str] = field(default_factory=list)
    containers: list[str] = field(default_factory=list)
    conditions: list[str] = field(default_factory=list)
    events: list[str] = field(default_factory=list)
    kubectl: str = ""
    logs: dict[str, list[str]] = field(default_factory=dict)
    findings: list[str] = field(default_factory=list)


# These parts also differ between two runs of upstream's programs, or show its source files and Go types.
_ACCIDENTS = (
    (r"^([IWEF])\d{4} [\d:.]+ +\d+ \S+\] ", r"\1 "),
    (r"\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(\.\d+)?", "TIME"),
    (r"\b[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\b|\b[0-9a-f]{32,64}\b", "ID"),
    (r"node0\d", "NODE"),
    (r"kube-proxy-\w{5}(?![a-z])", "kube-proxy-POD"),
    (r"[\d.]+:10250", "NODE:10250"),
    (r"from \S+:\d+:", "from CLIENT:"),
    (r"SN=\w+, SKID=[\w:]*, AKID=[\w:]*", "SERIAL"),
    (r' in scheme \\?"\S+\.go:\d+\\?"', ""),
    (r' reflector="\S+\.go:\d+"', ""),
    (r',"(ts|caller|stacktrace)":"[^"]*"', ""),
    (r'BalancerAttributes: {.*?" }', ""),
    (r"( m=\S+)? \(durationBeforeRetry \S+\)", ""),
    (r"Channel #\d+", "Channel"),
    (r'interval="[\w.]+"', "interval"),
)


def plain(text: str) -> str:
    for pattern, replacement in _ACCIDENTS:
        text = re.sub(pattern, replacement, text)
    return text.strip()


def entries(log: list[str]) -> list[str]:
    """Join the lines of a value that klog has spread over several."""
    return re.split(r"\n(?!\t| >)", "\n".join(log))


def decisive_line(breakage: Breakage, log: list[str]) -> str:
    return next((plain(line) for line in reversed(entries(log)) if re.search(breakage.line, line)), "")


def states(breakage: Breakage, seen: Symptoms) -> dict[str, set[str]]:
    """Return everything that is compared, apart from the log."""
    # Whether these two outlast an outage of the API depends on its length, and on how far their start had come.
    bystanders = ("kube-scheduler", "kube-controller-manager") if breakage.target in API else ()
    containers = [container for container in seen.containers if not container.startswith(bystanders)]
    # Whether a probe meets a container that exits at once is a matter of chance too.
    has_exited = any("Exited" in container for container in containers)
    events = [event for event in seen.events if not (has_exited and " Unhealthy " in event)]
    aspects = {
        "units": seen.units,
        "containers": containers,
        "conditions": seen.conditions,
        "events": [event for event in events if _is_symptom(event)],
        "kubectl": [seen.kubectl],
    }
    return {aspect: set(map(plain, texts)) for aspect, texts in aspects.items()}


def _is_symptom(event: str) -> bool:
    """Return whether an event is a symptom. Normal events and the cgroup v1 warning also follow a healthy restart."""
    if re.search(r"(Startup|Readiness) probe failed: .*(connection refused|connection reset|EOF|timeout)", event):
        return False  # The first probes of any container may come before it listens.
    if re.search("kube-apiserver.*(Startup|Readiness) probe failed: .*statuscode: (403|500)", event):
        return False  # A healthy API server responds like this while it starts and stops.
    kind, reason, _ = event.split(" ", 2)
    return reason == "NodeNotReady" or (kind == "Warning" and reason != "CgroupV1")


def is_final(seen: Symptoms) -> bool:
    """Return false while a container has exited, and the API has yet to show its back-off."""
    has_exited = any("Exited" in container for container in seen.containers)
    return not (has_exited and seen.conditions) or any(" BackOff " in event for event in seen.events)


def differences(breakage: Breakage, ours: Symptoms, real: Symptoms) -> list[str]:
    """Return a line for each thing that only one side shows."""
    found = []
    our_states = states(breakage, ours)
    for aspect, expected in states(breakage, real).items():
        found += [f"{aspect}, upstream: {text}" for text in sorted(expected - our_states[aspect])]
        found += [f"{aspect}, kubette:  {text}" for text in sorted(our_states[aspect] - expected)]
    our_log = ours.logs.get(breakage.logger, [])
    line = decisive_line(breakage, real.logs.get(breakage.logger, []))
    if not line:
        found.append(f"log, upstream: no line matches {breakage.line!r}")
    elif line not in map(plain, entries(our_log)):
        found.append(f"log, upstream: {line}")
        found.append(f"log, kubette:  {decisive_line(breakage, our_log) or 'no such line'}")
    return found


def is_diagnosed(breakage: Breakage, seen: Symptoms) -> bool:
    return any(re.search(breakage.cause, finding) for finding in seen.findings)
