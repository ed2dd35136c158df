"""Waits until a restarted component does its work."""

from kubette.cluster import causes
from kubette.cluster.access import admin_kubeconfig
from kubette.cluster.provision import readiness
from kubette.stdx import polling
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools.chaos import names, questions
from kubette.tools.chaos.targets import Process, Site
from kubette.tools.swap.runners import Runner, State

STEADY_S = 3.0  # Many programs open their port first, and fail a moment later.
_PAUSE_S = 0.3
_PROXY_HEALTH = "http://127.0.0.1:10256/healthz"


def wait(site: Site, machine: str, component: str, runner: Runner, timeout_s: float) -> str:
    """Return an empty string when the component is healthy, or else what went wrong."""
    began = SYSTEM_CLOCK.wall()
    deadline = SYSTEM_CLOCK.monotonic() + timeout_s
    healthy_since: float | None = None
    for _ in polling.Attempts(pause=_PAUSE_S):
        if healthy_since is not None and SYSTEM_CLOCK.monotonic() - healthy_since >= STEADY_S:
            break
        state = runner.state()
        if state is State.EXITED:
            return "exited"
        if state is State.RUNNING and serves(site, machine, component):
            healthy_since = healthy_since or SYSTEM_CLOCK.monotonic()
        elif SYSTEM_CLOCK.monotonic() > deadline:
            return f"was not {'healthy' if state is State.RUNNING else 'started'} after {timeout_s:g}s"
        else:
            causes.check_disk(site.cluster_dir.root)
            healthy_since = None
    if component == "kubelet":
        kubeconfig = admin_kubeconfig.of_cluster(site.cluster_dir, site.cluster)
        if readiness.wait_nodes(kubeconfig, {machine: began}, timeout_s, needs_network=False):
            return f"had not made its node Ready after {timeout_s:g}s"
    return ""


def serves(site: Site, machine: str, component: str) -> bool:
    if component == names.ETCD:
        return any(map(questions.serves, site.components(component, [machine])))
    # The machine's network is all that matters here. A script may have started the program under another name.
    on_machine = Process(machine, component, pid=site.init_pid(machine), started=0, inner_pid=1)
    if component == "kube-proxy":
        return questions.http_status(on_machine, _PROXY_HEALTH) == 200
    return questions.serves(on_machine)


def is_elected(site: Site, component: str) -> bool:
    """Return whether the component's instances elect a leader, and the API can tell who that is."""
    if component not in names.ELECTED:
        return False
    if any("--leader-elect=false" in process.command_line() for process in site.components(component)):
        return False
    return bool(questions.read_lease(site, component).get("renewTime", ""))


def wait_leader(site: Site, component: str, timeout_s: float) -> bool:
    """Wait until the lease is renewed. A standby is healthy without having done any work, so only a leader is proof."""
    renewals: set[str] = set()
    # The first value may be a stopped leader's, and the second is only the taking of the lease.
    for _ in polling.Attempts(timeout_s, _PAUSE_S):
        renewals.add(questions.read_lease(site, component).get("renewTime", ""))
        if len(renewals - {""}) >= 3:
            return True
    return False
