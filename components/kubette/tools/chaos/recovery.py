"""Restarts the processes that a fault has ended, and waits until they serve.

They would come back by themselves, but the kubelet backs off for up to five minutes, and init waits for RestartSec. So
this module does what an administrator would do. It runs `systemctl start`, or `crictl rm` on the exited container, from
whose exit the back-off counts.
"""

import asyncio
import json
import os
import subprocess
import sys
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from kubette.cluster.operations import report
from kubette.component_base.node import init_client
from kubette.stdx import polling
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools.chaos import names, questions
from kubette.tools.chaos.targets import Process, Site

RETURN_TIMEOUT_S = 120.0
BY_ITSELF_S = 0.5  # a container's first restart is immediate, and keeps the log of its predecessor
# The minimum interval. It grows to half the time waited so far, because each attempt loads a host that may be busy.
HASTEN_AGAIN_S = 2.0
COMMAND_TIMEOUT_S = 30.0


@dataclass(frozen=True, slots=True)
class Post:
    """A slot in which the kubelet, init or the supervisor keeps a process running.

    `is_victim` means that a fault ended the process, whatever its exit status says.
    """

    machine: str
    name: str
    pod_uid: str = ""
    container: str = ""
    unit: str = ""
    is_victim: bool = False

    def __str__(self) -> str:
        return f"{self.name} on {self.machine}" if self.machine else f"the {self.name}"

    def is_held_by(self, process: Process) -> bool:
        return process.place == (self.machine, self.pod_uid, self.container) and (
            process.name == self.name or (bool(self.container) and self.name not in names.COMPONENTS)
        )


def _ask_init(init_pid: int, method: str, **params: object) -> Any:
    async def ask() -> Any:
        async with init_client.connect(f"/proc/{init_pid}/root{init_client.SOCKET_PATH}") as init:
            return await init.call(method, COMMAND_TIMEOUT_S, **params)

    return asyncio.run(ask())


def post_of(site: Site, victim: Process) -> Post | None:
    """Return where the victim's replacement will run, or None for a process that nobody restarts."""
    if not victim.machine:
        return Post("", victim.name)
    if victim.pod is None:
        try:
            units = _ask_init(site.init_pid(victim.machine), "ListUnits", patterns=["*.service"])
        except OSError:
            return None
        unit = next(
            (each["Id"] for each in units if each.get("MainPID") == victim.inner_pid and not each.get("Transient")), ""
        )
        return Post(victim.machine, victim.name, unit=unit, is_victim=True) if unit else None
    if not victim.is_component:
        pod = questions.read_object(site, f"/api/v1/namespaces/{victim.pod.namespace}/pods/{victim.pod.name}").get(
            "spec", {}
        )
        if not _is_always_restarted(pod, victim.container):
            return None
    return Post(victim.machine, victim.name, victim.pod.uid, victim.container, is_victim=True)


def _is_always_restarted(pod: Mapping[str, Any], container: str) -> bool:
    """Return whether the restart policy is Always. A container's own policy, as on a sidecar, overrides the pod's."""
    policies = {each["name"]: each.get("restartPolicy") for each in pod.get("initContainers") or ()}
    for each in pod.get("containers") or ():
        policies[each["name"]] = each.get("restartPolicy") or pod.get("restartPolicy")
    return bool(policies.get(container) == "Always")


def census(site: Site) -> set[Post]:
    """Return the posts of the cluster's own components that are filled now."""
    return {
        Post(each.machine, each.name, each.pod.uid, each.container)
        if each.pod
        else Post(each.machine, each.name, unit=f"{each.name}.service")
        for each in site.processes()
        # Until its machine has joined, a kubelet exits soon after each start. Nobody must wait for that one.
        if each.is_component and (each.name != "kubelet" or questions.serves(each))
    }


def holders(site: Site, posts: Iterable[Post]) -> dict[Post, Process | None]:
    wanted = list(posts)
    present = [*site.processes({post.machine for post in wanted}), *site.gateway(), *site.spawned()]
    return {post: next(filter(post.is_held_by, present), None) for post in wanted}


def bring_back(
    site: Site, posts: Iterable[Post], until_serving: bool, is_in_vain: Callable[[], bool] = lambda: False
) -> None:
    """Restart the components that a fault has ended.

    Raises ChaosError for what does not come back. The wait `is_in_vain` once the next fault has hit.
    """
    waiting = sorted(
        posts,
        key=lambda post: (
            names.COMPONENTS.index(post.name) if post.name in names.COMPONENTS else len(names.COMPONENTS),
            post.machine,
        ),
    )
    began = SYSTEM_CLOCK.monotonic()
    hasten_at: dict[Post, float] = {}
    held: dict[Post, Process | None] = {}

    def look() -> bool:
        if is_in_vain():
            return True
        running = site.running()
        stopped = {post.name for post in waiting if post.name.startswith(names.PROGRAM)} - set(site.program_entries())
        waiting[:] = [post for post in waiting if post.name not in stopped]
        held.update(holders(site, waiting))
        # The order matters: an API server is not probed or restarted before etcd serves. On a booting machine, most
        # components are up by the time their turn comes.
        while waiting and (process := held[waiting[0]]) and (not until_serving or questions.serves(process)):
            waiting.pop(0)
        for post in [post for post in waiting if post.machine and not held[post] and post.name == waiting[0].name]:
            if post.machine not in running or _is_given_up(post, running[post.machine]):
                waiting.remove(post)
            elif SYSTEM_CLOCK.monotonic() >= hasten_at.setdefault(
                post, SYSTEM_CLOCK.monotonic() + (BY_ITSELF_S if post.container else 0.0)
            ):
                _hasten(post, running[post.machine])
                hasten_at[post] = SYSTEM_CLOCK.monotonic() + max(HASTEN_AGAIN_S, (SYSTEM_CLOCK.monotonic() - began) / 2)
        return not waiting

    if not polling.wait_for(look, RETURN_TIMEOUT_S):
        what = "does not serve" if held[waiting[0]] else "has not come back"
        advice = "; ".join(report.lines(site.cluster_dir)) or "kubette doctor looks for the cause"
        raise names.ChaosError(f"{waiting[0]} {what} after {RETURN_TIMEOUT_S:.0f} s; {advice}")


def check_nothing_held_back(site: Site) -> None:
    """Raise ChaosError if a restore was interrupted. It may have stopped the API servers, which all others need."""
    for one in report.unfinished(site.cluster_dir):
        if one["kind"] == "restore" and one["interrupted"]:
            raise names.ChaosError(f"the faults are healed, but {one['message']}; {one['remedy']}")


def _is_given_up(post: Post, init_pid: int) -> bool:
    """Return whether the post's pod was deleted, or its unit was stopped."""
    if post.container:
        return not Path(f"/proc/{init_pid}/root/var/lib/kubelet/pods", post.pod_uid).exists()
    try:
        return not post.is_victim and _ask_init(init_pid, "GetUnit", name=post.unit)["ActiveState"] == "inactive"
    except init_client.InitError:
        return True
    except OSError:
        return False


def _hasten(post: Post, init_pid: int) -> None:
    """Speed up a restart. Failures are ignored here, because the wait retries and finally reports them."""
    try:
        if post.unit:
            _ask_init(init_pid, "ResetFailedUnit", name=post.unit)
            _ask_init(init_pid, "StartUnit", name=post.unit)
        else:
            # Use a separate process, because only a single-threaded process can enter a machine.
            command = [sys.executable, "-P", "-m", __name__, str(init_pid), post.pod_uid, post.container]
            subprocess.run(
                command, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, timeout=COMMAND_TIMEOUT_S, check=False
            )
    except (OSError, init_client.InitError, subprocess.TimeoutExpired):
        return


def _remove_ended(arguments: Sequence[str]) -> int:
    from kubette.cluster.access.calls import Programs
    from kubette.kernel import descriptors
    from kubette.machines.isolation import enter

    init_pid, pod_uid, container = arguments

    def on_machine() -> int:
        programs = Programs()
        listed = Path(f"/proc/self/fd/{descriptors.memory_file('containers')}")
        if code := programs.call(["crictl", "ps", "--all", "--output=json"], into=os.fspath(listed)):
            return code
        ended = [
            each["id"]
            for each in json.loads(listed.read_text())["containers"]
            if (each["labels"].get("io.kubernetes.pod.uid"), each["metadata"]["name"], each["state"])
            == (pod_uid, container, "CONTAINER_EXITED")
        ]
        return programs.call(["crictl", "rm", "--keep-logs", *ended]) if ended else 0

    return enter.run(int(init_pid), on_machine, terminal=False)


if __name__ == "__main__":
    sys.exit(_remove_ended(sys.argv[1:]))
