"""Pure: picks the line of an application's log that has its error, and explains the errors that a cluster causes."""

import re
from collections.abc import Sequence
from dataclasses import dataclass

from kubette.apimachinery import k8s, meta
from kubette.client import resources
from kubette.stdx import shell_quoting
from kubette.tools.doctor import reading
from kubette.tools.doctor.facts import Facts, LogLine

_QUOTE_MAX = 400
_FATAL = re.compile(r"(?i)^(panic|caused by)\b|\bfatal\b|\[emerg\]")
_ERROR = re.compile(r'^[EF]\d{4} |\[ERROR\]|level"?[=:]"?error')
_MILD = re.compile(r'^[IW]\d{4} |\[(INFO|WARNING)\]|level"?[=:]"?(info|warn)')
_FAILURE = re.compile(r"(?i)error|exception|fail|denied|refused|forbidden|cannot|can't|unable|not found|no such")
_FORBIDDEN = re.compile(r'system:serviceaccount:([\w.-]+):([\w.-]+)\\*" cannot (\w+) resource \\*"([\w./-]+)')
# These are the words of Go, busybox, nslookup, curl, Node.js, Java, nginx and libpq.
_UNKNOWN_HOST = re.compile(
    r"(?:lookup (?=\S+(?: on \S+)?: )|bad address '|can't resolve '|server can't find |[Cc]ould not resolve host: |"
    r"ENOTFOUND |EAI_AGAIN |UnknownHostException: |host not found in upstream \"|translate host name \")([\w.-]+)"
)


@dataclass(frozen=True, slots=True)
class Cause:
    why: str
    advice: str


def telling_line(log: Sequence[LogLine]) -> str:
    return shortened(most_telling([line.text for line in log]))


def most_telling(log: Sequence[str]) -> str:
    """Return the line that most likely says why a program has failed. Indented lines are those of stack traces."""
    lines = [line for line in reversed(log) if line.strip()]
    outer = [line for line in lines if not line[0].isspace() and "context canceled" not in line]
    failures = [line for line in outer if _ERROR.search(line) or (_FAILURE.search(line) and not _MILD.search(line))]
    ranked = (*filter(_FATAL.search, outer), *failures, *filter(_FAILURE.search, outer), *lines, "")
    return ranked[0]


def shortened(line: str) -> str:
    line = " ".join(line.split())
    half = _QUOTE_MAX // 2
    return line if len(line) <= _QUOTE_MAX else f"{line[:half]} … {line[-half:]}"


def in_cluster(facts: Facts, pod: k8s.Pod, line: str) -> Cause | None:
    """Return what in the cluster causes the error of a line, if the objects show that."""
    if found := _FORBIDDEN.search(line):
        namespace, account, verb, resource = found.groups()
        why = f"the API server did not let the service account {namespace}/{account} {verb} {resource}"
        where = shell_quoting.command(
            "kubectl get rolebindings,clusterrolebindings", flags=["-n", namespace, "-o", "wide"]
        )
        return Cause(why, f"if it needs that, bind such a role to it: {where}")
    if found := _UNKNOWN_HOST.search(line):
        return _unknown_host(facts, pod, found[1].rstrip("."))
    return None


def _unknown_host(facts: Facts, pod: k8s.Pod, host: str) -> Cause | None:
    short, is_qualified, _ = host.partition(".svc")
    name, _, namespace = short.partition(".")
    namespace = namespace or meta.namespace(pod)
    if "." in namespace or not (is_qualified or facts.find(resources.NAMESPACES, namespace)):
        return None  # It is the name of a pod, or of something outside.
    if facts.find(resources.SERVICES, f"{namespace}/{name}"):
        needed = "ClusterFirstWithHostNet" if pod["spec"].get("hostNetwork") else "ClusterFirst"
        asks_node = pod["spec"].get("dnsPolicy") in {"ClusterFirst", "Default"} - {needed}
        return Cause("it asks its node's nameservers", f"set its dnsPolicy to {needed}") if asks_node else None
    services = facts.all(resources.SERVICES)
    if other := next((meta.namespace(each) for each in services if meta.name(each) == name), None):
        return Cause(f"the Service {name} is in the namespace {other}", f"use the name {name}.{other}")
    inside = [meta.name(each) for each in services if meta.namespace(each) == namespace]
    why = f"the namespace {namespace} has no Service {name}{reading.near(name, inside)}"
    return Cause(why, "kubectl get services --all-namespaces")
