"""Resolves the TARGET of a command line to machines and processes."""

from kubette.tools.chaos import names, questions, targets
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
    """Return the processes that the target names on these machines, or on all."""
    if request.target == names.GATEWAY:
        return site.gateway()
    if request.target in names.COMPONENTS:
        return site.components(request.target, among)
    kind, slash, name = request.target.partition("/")
    everything = site.processes(among)
    if not slash:
        return targets.topmost(each for each in everything if each.name == kind)
    if kind in ("pod", "pods", "po"):
        return targets.topmost(
            each for each in everything if each.pod and (each.pod.namespace, each.pod.name) == (request.namespace, name)
        )
    if kind == "pid":
        return [each for each in everything if str(each.inner_pid) == name]
    raise names.ChaosError(f'unknown kind of target "{kind}": there are pod/NAME and pid/NUMBER')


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
    if not found:
        inside = (
            f' in namespace "{request.namespace}"' if request.target.startswith("po") and "/" in request.target else ""
        )
        raise names.ChaosError(
            f"{request.target} runs on no machine{inside}; the components are {', '.join(names.COMPONENTS)}"
        )
    if len(where) > 1 and not named and not request.all:
        choices = "--leader or --all" if request.target in (names.ETCD, *names.ELECTED) else "--all"
        raise names.ChaosError(f"{request.target} runs on {', '.join(where)}: name a machine, or pass {choices}")
    return found
