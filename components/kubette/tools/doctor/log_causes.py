"""Pure: picks the line of an application's log that has its error, and explains the errors that a cluster causes."""

import re
from collections.abc import Sequence
from dataclasses import dataclass

from kubette.apimachinery import k8s, meta
from kubette.client import resources
from kubette.stdx import _shell
from kubette.tools.doctor import reading
from kubette.tools.doctor.facts import Facts, LogLine

_QUOTE_MAX = 400
_FATAL = re.compile(r"(?i)^(panic|caused by)\b|\bfatal\b|\[emerg\]")
_FAILURE = re.compile(r"(?i)error|exception|fail|denied|refused|forbidden|cannot|can't|unable|not found|no such")
_FORBIDDEN = re.compile(r'system:serviceaccount:([\w.-]+):([\w.-]+)\\*" cannot (\w+) resource \\*"([\w./-]+)')
# These are the words of Go, busybox, nslookup, curl, Node.js, Java, nginx and libpq.
_UNKNOWN_HOST = re.compile(
    r"(?:lookup (?=\S+(?: on \S+)?: )|bad address '|can't resolve '|server can't find |[Cc]ould not resolve host: |"
    r"ENOTFOUND |EAI_AGAIN |UnknownHostException: |host not found in upstream \"|translate host name \")([\w.-]+)"
)
# The runtime has found the program, and the kernel then misses something else.
_NO_INTERPRETER = r"^exec \S+: no such file"
_ADVICE = (
    (_NO_INTERPRETER, "the image lacks its interpreter or its libc; a script may have Windows line endings"),
    (r'exec: ".*": permission denied', "the file is not executable; one from a ConfigMap needs defaultMode: 0755"),
    (r'exec: "[^"]* [^"]*"', "each word of a command needs its own item in the list"),
    (r'exec: "-', "command replaces the image's entrypoint, so flags belong in args"),
    (r"error mounting .*not a directory", "only a file can be mounted on a file, so the subPath must name one"),
    (r"exec format error", "build the image for this computer's processor, or begin the script with a #! line"),
    (r"address (already )?in use", "a pod's containers share their ports, and with hostNetwork also the node's"),
    (r"read-only file system", "readOnlyRootFilesystem, ConfigMaps and Secrets allow no writes, so use an emptyDir"),
    (r"(localhost|127\.0\.0\.1).*refused|ECONNREFUSED (127|::1)", "localhost is the pod itself, and no other pod"),
    (r"permission denied|operation not permitted", "look at the user, the fsGroup and the capabilities of the pod"),
)


@dataclass(frozen=True, slots=True)
class Cause:
    why: str
    advice: str


def telling_line(log: Sequence[LogLine]) -> str:
    """Return the line that most likely says why a program has failed. Indented lines are those of stack traces."""
    lines = [line.text for line in reversed(log) if line.text.strip()]
    outer = [line for line in lines if not line[0].isspace()]
    ranked = (*filter(_FATAL.search, outer), *filter(_FAILURE.search, outer), *lines, "")
    return shortened(ranked[0])


def shortened(line: str) -> str:
    line = " ".join(line.split())
    half = _QUOTE_MAX // 2
    return line if len(line) <= _QUOTE_MAX else f"{line[:half]} … {line[-half:]}"


def advice(container: k8s.Container, line: str) -> str | None:
    """Return what may cure an error of a container's program, or of its start."""
    if re.search(r"(?i)no such file|not found|cannot find|can't open", line) and not re.search(_NO_INTERPRETER, line):
        for mount in container.get("volumeMounts") or ():
            directory = mount["mountPath"].rstrip("/")
            if re.search(rf"(?<![\w./-]){re.escape(directory)}/", line):
                return f"the volume {mount['name']} hides what the image has in {directory}; a subPath mounts one file"
    return next((text for pattern, text in _ADVICE if re.search(pattern, line, re.IGNORECASE)), None)


def in_cluster(facts: Facts, pod: k8s.Pod, line: str) -> Cause | None:
    """Return what in the cluster causes the error of a line, if the objects show that."""
    if found := _FORBIDDEN.search(line):
        namespace, account, verb, resource = found.groups()
        why = f"no role lets the service account {namespace}/{account} {verb} {resource}"
        where = _shell.command("kubectl get rolebindings,clusterrolebindings", flags=["-n", namespace, "-o", "wide"])
        return Cause(why, f"bind such a role to it, or give the pod another serviceAccountName: {where}")
    if found := _UNKNOWN_HOST.search(line):
        return _unknown_host(facts, pod, found[1].rstrip("."))
    return None


def of_dns_policy(pod: k8s.Pod) -> Cause | None:
    """Return why a pod asks its node's nameservers, and not the cluster's DNS."""
    policy = pod["spec"].get("dnsPolicy")
    if pod["spec"].get("hostNetwork") and policy in ("ClusterFirst", "Default"):
        return Cause("with hostNetwork it asks its node's nameservers", "set its dnsPolicy to ClusterFirstWithHostNet")
    if policy == "Default":
        return Cause("with the dnsPolicy Default it asks its node's nameservers", "set its dnsPolicy to ClusterFirst")
    return None


def _unknown_host(facts: Facts, pod: k8s.Pod, host: str) -> Cause | None:
    short, is_qualified, _ = host.partition(".svc")
    name, _, namespace = short.partition(".")
    namespace = namespace or meta.namespace(pod)
    if "." in namespace or not (is_qualified or facts.find(resources.NAMESPACES, namespace)):
        return None  # It is the name of a pod, or of something outside.
    if facts.find(resources.SERVICES, f"{namespace}/{name}"):
        return of_dns_policy(pod)
    services = facts.all(resources.SERVICES)
    if other := next((meta.namespace(each) for each in services if meta.name(each) == name), None):
        return Cause(f"the Service {name} is in the namespace {other}", f"use the name {name}.{other}")
    inside = [meta.name(each) for each in services if meta.namespace(each) == namespace]
    why = f"the namespace {namespace} has no Service {name}{reading.near(name, inside)}"
    return Cause(why, "kubectl get services --all-namespaces")
