"""Resolves the TARGET of a command line to machines and processes."""

import fnmatch
from collections.abc import Iterable, Sequence

from kubette.api import hollow_nodes
from kubette.apimachinery import meta
from kubette.client import resources
from kubette.tools.chaos import names, pod_groups, questions, targets
from kubette.tools.chaos.request import Request
from kubette.tools.chaos.targets import Process, Site


def is_machine(site: Site, request: Request) -> bool:
    """Return whether the target is a machine, as in `kill machine cp1` or `kill cp1`."""
    return request.target == names.MACHINE or all(
        names.maybe_machine(site.cluster, word) for word in request.target.split(",")
    )


def machines(site: Site, request: Request) -> tuple[str, ...]:
    """Return the machines that a request targets."""
    if request.leader:
        return (questions.leader(site, names.ETCD),)
    if request.all and request.target == names.MACHINE:
        return tuple(site.running())
    words = [*([] if request.target == names.MACHINE else request.target.split(",")), *request.machines]
    if not words:
        raise names.ChaosError("no machine was given; name one, or pass --leader or --all")
    return names.machines(site.cluster, words)


def matching(site: Site, request: Request, among: tuple[str, ...] | None) -> list[Process]:
    """Return the processes that the target names on these machines, or on all, but not their children."""
    return matching_among(site, request, site.processes(among))


def matching_among(site: Site, request: Request, everything: Sequence[Process]) -> list[Process]:
    """Return what `matching` does, from a list of the machines' processes."""
    if request.target == names.GATEWAY:
        return site.gateway()
    if request.target in names.COMPONENTS:
        return targets.topmost(each for each in everything if each.name == request.target and each.is_component)
    if request.target.startswith((names.PROGRAM, names.SERVICE_ACCOUNT)) or request.is_on_requests:
        return targets.topmost(of_client(site, request.client, everything))
    kind, slash, name = request.target.partition("/")
    if _is_several_pods(request):
        choice = choice_of(site, request.target, request.namespace)
        listed = questions.read_object(site, resources.PODS.path(choice.group.namespace)).get("items", ())
        uids = {meta.uid(pod) for pod in listed if choice.has(pod)}
        return targets.topmost(each for each in everything if each.pod and each.pod.uid in uids)
    if not slash:
        return targets.topmost(each for each in everything if each.name == kind)
    if kind in ("pod", "pods", "po"):
        return targets.topmost(
            each for each in everything if each.pod and (each.pod.namespace, each.pod.name) == (request.namespace, name)
        )
    if kind == "pid":
        return [each for each in everything if str(each.inner_pid) == name]
    raise names.ChaosError(
        f'unknown kind of target "{kind}": there are pod, service, deployment, statefulset, daemonset, replicaset, '
        "job, serviceaccount, program and pid"
    )


def is_on_pods(request: Request) -> bool:
    """Return whether the target is whole pods, and not a program that may run in one."""
    return pod_groups.is_group(request.target) or request.target.startswith(names.SERVICE_ACCOUNT)


def _is_several_pods(request: Request) -> bool:
    return pod_groups.is_group(request.target) and not request.target.startswith(names.POD)


def choice_of(site: Site, word: str, namespace: str) -> pod_groups.Choice:
    """Look up which pods a word stands for. Raises ChaosError."""
    group = pod_groups.parse(word, namespace)
    return pod_groups.choose(group, questions.read_object(site, group.owner_path) if group.owner_path else {})


def of_client(site: Site, client: str, among: Iterable[Process] | None = None) -> list[Process]:
    """Return the processes that may send the requests of a client, which is given by its full name."""
    entries = site.program_entries().items()
    spawned = [target for target, entry in entries if fnmatch.filter([target, entry.service_account], client)]
    found = [each for each in site.spawned() if each.name in spawned]
    if client.startswith(names.PROGRAM):
        return found
    candidates = site.processes() if among is None else list(among)
    in_pods = {each: f"{each.pod.namespace}/{each.pod.name}" for each in candidates if each.pod}
    if client.startswith(names.SERVICE_ACCOUNT):
        users = _pods_of_account(site, client) if in_pods else []
    else:
        users = fnmatch.filter(in_pods.values(), client.removeprefix(names.POD))
    found += [each for each, pod in in_pods.items() if pod in users]
    return found or [each for each in candidates if each.is_component and each.name == names.component_behind(client)]


def _pods_of_account(site: Site, client: str) -> list[str]:
    namespace, _ = names.split_client(client)
    path = "/api/v1/pods" if "*" in namespace else f"/api/v1/namespaces/{namespace}/pods"
    accounts = {
        meta.key(pod): f"{names.SERVICE_ACCOUNT}{meta.namespace(pod)}/{pod['spec'].get('serviceAccountName')}"
        for pod in questions.read_object(site, path).get("items", ())
    }
    return [key for key, account in accounts.items() if fnmatch.fnmatchcase(account, client)]


def processes(site: Site, request: Request) -> list[Process]:
    """Return the target's processes, at least one on each requested machine. Raises ChaosError."""
    if request.target == names.GATEWAY and request.machines:
        raise names.ChaosError("the gateway is on no machine")
    named = (
        (questions.leader(site, request.target),) if request.leader else names.machines(site.cluster, request.machines)
    )
    for machine in named:
        site.init_pid(machine)
    found = matching(site, request, named or None)
    where = list(dict.fromkeys(each.machine for each in found))
    if lacking := [machine for machine in named if machine not in where]:
        raise names.ChaosError(f"{request.target} does not run on {', '.join(lacking)}")
    if not found and request.target.startswith((names.PROGRAM, names.SERVICE_ACCOUNT)):
        raise names.ChaosError(f"no process of {request.client} runs")
    if not found and request.target not in (names.ETCD, names.API_SERVER, *names.ELECTED):
        lost = f"{hollow_nodes.STATE_ANNOTATION}={hollow_nodes.UNREACHABLE}"
        site.cluster.refuse_if_copy(f"find a process of {request.target}", f"a node is lost with the annotation {lost}")
    if not found and _is_several_pods(request):
        namespace = pod_groups.parse(request.target, request.namespace).namespace
        raise names.ChaosError(f'no pod of {request.target} runs in namespace "{namespace}"')
    if not found:
        inside = (
            f' in namespace "{request.namespace}"' if request.target.startswith("po") and "/" in request.target else ""
        )
        raise names.ChaosError(
            f"{request.target} runs on no machine{inside}; the components are {', '.join(names.COMPONENTS)}"
        )
    if len(where) > 1 and not named and not request.all and not _is_several_pods(request):
        choices = "--leader or --all" if request.target in (names.ETCD, *names.ELECTED) else "--all"
        raise names.ChaosError(f"{request.target} runs on {', '.join(where)}: name a machine, or pass {choices}")
    return found
