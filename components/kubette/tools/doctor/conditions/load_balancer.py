"""Pure: checks the way from the cluster's clients to its API servers."""

import math
import re
from collections.abc import Iterator

from kubette.tools.doctor import commands, etcd_view, failures, parts, settings
from kubette.tools.doctor.facts import BALANCERS, Facts, Machine, Need, Outcome, Probe
from kubette.tools.doctor.failures import Failure
from kubette.tools.doctor.finding import Seen
from kubette.tools.doctor.parts import ENDPOINT, FILES, PROCESSES

_FOLDERS = {"haproxy": "/etc/haproxy/", "keepalived": "/etc/keepalived/", "nginx": "/etc/nginx/"}
_LISTENS = re.compile(r"^\s*(?:bind|listen)\s+(?:(\S*):)?(\d+)\b", re.MULTILINE)
_IDLE_TIMEOUT = re.compile(r"(?:timeout\s+(client|server|tunnel)|proxy_timeout)\s+(\d+)(ms|s|m|h|d|)\b")
_SECONDS = {"ms": 0.001, "s": 1, "m": 60, "h": 3600, "d": 86400}
_PING_S = 30  # client-go pings an HTTP/2 connection that has been silent for this long.
_WILDCARDS = ("", "*", "0.0.0.0", "::", "[::]")
# These failures can lie on the way to the API servers.
_OF_THE_WAY = (*failures.OF_CONNECTION, Failure.NOT_TLS, Failure.UNVERIFIED, Failure.ANONYMOUS)


def _requests(facts: Facts, outcome: Outcome) -> Iterator[tuple[Machine, Probe, str]]:
    """Yield the requests that were sent with a kubeconfig, each with its machine and its server."""
    for machine in facts.powered:
        for probe in facts.tried(Need.CLIENT, outcome, machine.name):
            if server := settings.server(machine, probe.subject):
                yield machine, probe, server.rstrip("/")


def _configurations(machine: Machine, unit: str) -> dict[str, str]:
    """Return a balancer's files without their comments."""
    paths = (path for path in machine.files if path.startswith(_FOLDERS[unit]))
    return {path: re.sub("#.*", "", machine.files[path].text) for path in paths}


def _balancers(facts: Facts) -> Iterator[tuple[Machine, str]]:
    """Yield the units whose configuration has to do with the API. Others may serve an application."""
    marks = [f":{machine.api_port}" for machine in facts.control_planes]
    virtual = etcd_view.host(f"//{facts.endpoint}")
    for machine in facts.powered:
        for unit in BALANCERS:
            text = "".join(_configurations(machine, unit).values())
            is_ours = virtual in text if unit == "keepalived" else any(mark in text for mark in marks)
            if text and is_ours and machine.units.get(unit, {}).get("LoadState") == "loaded":
                yield machine, unit


@FILES.error("load-balancer-port-taken", "a load balancer and an API server want one port", _balancers)
def _port_taken(_: Facts, machine: Machine, unit: str) -> Iterator[Seen]:
    is_clash_possible = machine.runs(unit) == machine.is_down("kube-apiserver") and machine.is_control_plane
    if not is_clash_possible or not (machine.runs(unit) or machine.has_ended(unit)):
        return
    own = machine.flags("kube-apiserver").get("bind-address", "")
    for path, text in _configurations(machine, unit).items():
        hosts = [host for host, port in _LISTENS.findall(text) if int(port) == machine.api_port]
        if any(own in _WILDCARDS or host in (own, *_WILDCARDS) for host in hosts):
            what = f"{path}: {unit} and kube-apiserver both want port {machine.api_port}"
            why = "whichever comes second fails: Port is in use, or address already in use"
            remedy = f"give {unit} another port, such as 8443, and name that port in the control plane's endpoint"
            yield Seen(machine.name, what, why, remedy, explains=(ENDPOINT, PROCESSES, parts.API_SERVER))


def _state(machine: Machine, unit: str) -> str:
    if not machine.runs(unit):
        return f"{unit} on {machine.name} is not running"
    changes = [line for line in machine.log(unit) if re.search(r" is (UP|DOWN)|Entering \w+ STATE|\[error\]", line)]
    if not changes or re.search(" is UP|MASTER", changes[-1]):
        return ""
    return f"{unit} on {machine.name} says: {changes[-1].partition(', check duration')[0]}"


@ENDPOINT.symptom("load-balancer-broken", "the control plane's endpoint leads to no API server")
def _broken(facts: Facts) -> Iterator[Seen]:
    endpoint = f"https://{facts.endpoint}"
    own = set(map(settings.own_server, facts.control_planes))
    working = {server for _, _, server in _requests(facts, Outcome.WORKED)}
    failed = [probe for _, probe, server in _requests(facts, Outcome.FAILED) if server == endpoint]
    if not failed or endpoint in own | working or not (working and facts.knows("nodes")):
        return
    first = failed[0]
    failure = first.failure
    if failure not in _OF_THE_WAY or facts.excuses(first.detail) or any(one.failure is not failure for one in failed):
        return
    balancers = list(_balancers(facts))
    if failure in (Failure.UNVERIFIED, Failure.ANONYMOUS) and not balancers:
        return  # The kubeconfigs are more likely to be wrong.
    states = filter(None, (_state(machine, unit) for machine, unit in balancers))
    why = "; ".join(["an API server works at its own address, but the endpoint fails for all its clients", *states])
    looks = [f"on {machine.name}: {commands.journal(unit)}" for machine, unit in balancers]
    yield Seen(facts.endpoint, first.detail, why, "; ".join(looks))


@PROCESSES.error("load-balancer-bypassed", "a client depends on one control plane, which is down")
def _bypassed(facts: Facts) -> Iterator[Seen]:
    lost = {settings.own_server(each): each for each in facts.control_planes if each.is_down("kube-apiserver")}
    for machine, probe, server in _requests(facts, Outcome.FAILED) if facts.knows("nodes") else ():
        if lost.get(server, machine) is machine:
            continue
        why = f"this file names the API server of {lost[server].name}, which is down, so the others are of no use to it"
        remedy = f"make https://{facts.endpoint} the server in {probe.subject}, and restart what uses the file"
        if f"https://{facts.endpoint}" == server:
            remedy = f"bring {lost[server].name} back. To survive its loss, the cluster needs a load balancer"
        explains = parts.reading(machine, probe.subject)
        yield Seen(machine.name, f"{probe.subject}: {probe.detail}", why, remedy, explains=explains)


def _idle_limit_s(unit: str, text: str) -> float:
    """Return how long a connection may be silent. Of several sections, the most patient one is taken for the API's."""
    longest: dict[str, float] = {}
    for side, number, suffix in _IDLE_TIMEOUT.findall(text):
        seconds = int(number) * _SECONDS[suffix or ("ms" if unit == "haproxy" else "s")]
        longest[side] = max(longest.get(side, 0), seconds or math.inf)
    return longest.get("tunnel") or min(longest.values(), default=math.inf)


@FILES.warning("load-balancer-timeout-short", "the API's load balancer cuts quiet streams", _balancers)
def _impatient(_: Facts, machine: Machine, unit: str) -> Iterator[Seen]:
    for path, text in _configurations(machine, unit).items():
        limit_s = _idle_limit_s(unit, text)
        if limit_s <= _PING_S and machine.runs(unit):
            what = f"{path}: {unit} closes a connection that is silent for {limit_s:g} s"
            why = "watches and followed logs are often silent for longer, and then end with unexpected EOF"
            remedy = "raise its timeouts for clients and servers, for example to an hour"
            yield Seen(machine.name, what, why, remedy)
