"""Gives a cluster new workloads, takes it through the steps of a failure, and returns what a user saw."""

import shlex
import tarfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness.images import debian_images
from harness.images.oci_images import Layout
from judging.recoveries.failures import WORKLOADS, Failure, with_helpers
from judging.recoveries.sites import Site
from judging.recoveries.timelines import Timeline
from judging.recoveries.user_view import UserView
from judging.recoveries.watching import Watcher

IMAGE = "example.test/busybox:1"
# Certificates are valid from five minutes before they are made, so this step leaves them valid.
CLOCK_STEP_S = 240
# The events and the statuses of the start are over by then.
SETTLE_S = 10


def load_image(site: Site, scratch: Path) -> None:
    layout = Layout(scratch / "image")
    layout.add(IMAGE, [debian_images.base()], Env=["PATH=/bin"])
    with tarfile.open(scratch / "image.tar", "w") as archive:
        archive.add(layout.path, ".")
    site.load(scratch / "image.tar")


def clean_up(site: Site) -> None:
    """Make a cluster fit for the next failure. A new kubelet has forgotten all back-offs."""
    _checked(site, "cp1", "remove_workloads")
    for machine in site.nodes:
        _checked(site, machine, "systemctl restart kubelet")


def play(failure: Failure, site: Site) -> Timeline:
    _checked(
        site, "cp1", f"label_nodes; kubectl apply --filename=- <<<{shlex.quote(WORKLOADS.read_text())}; await_pods"
    )
    if failure.control_planes > 1:
        _make_first_lead(failure, site)
    time.sleep(SETTLE_S)

    timeline = Timeline(failure.recipe)
    watcher = Watcher(site.server, _checked(site, "cp1", "cat $KUBECONFIG"), UserView(site.nodes), timeline)
    watcher.look_first()
    start = time.monotonic()
    done = threading.Event()
    with ThreadPoolExecutor() as pool:
        watching = pool.submit(watcher.watch, start, done)
        try:
            for second, step in failure.steps.items():
                _sleep_until(start + second)
                for key, value in step.items():
                    timeline.outputs[f"the step at {second} s, {key}"] = _take(site, key, value)
            _sleep_until(start + failure.ends_s)
        finally:
            done.set()
        watching.result()
    return timeline


def _make_first_lead(failure: Failure, site: Site) -> None:
    """Let cp1 lead etcd, the controller managers and the schedulers, so that a failure always hits the same roles."""
    _checked(site, "cp1", "lead_etcd")
    if site.run("cp1", with_helpers("leads_all", site.nodes)).returncode == 0:
        return
    others = failure.machines[1 : failure.control_planes]
    for machine in others:
        _checked(site, machine, "stop_pods kube-controller-manager kube-scheduler")
    _checked(site, "cp1", "until leads_all; do sleep 2; done")
    for machine in others:
        _checked(site, machine, "start_pods kube-controller-manager kube-scheduler")
        _checked(site, machine, "until is_running kube-scheduler; do sleep 1; done")
    _checked(site, "cp1", "await_pods")


def _take(site: Site, key: str, value: str) -> str:
    """Run a script or an action, and return what the user is told."""
    if key in site.nodes:
        done = site.run(key, with_helpers(value, site.nodes))
        return f"{done.stdout}exit code {done.returncode}"
    actions = {
        "cut_power": site.cut_power,
        "power_on": site.power_on,
        "partition": site.partition,
        "reconnect": site.reconnect,
        "clock_ahead": lambda machine: site.set_clock(machine, CLOCK_STEP_S),
        "clock_right": lambda machine: site.set_clock(machine, 0),
    }
    for machine in value.split():
        actions[key](machine)
    return "done"


def _checked(site: Site, machine: str, script: str) -> str:
    done = site.run(machine, with_helpers(script, site.nodes))
    if done.returncode:
        raise ChildProcessError(f"cannot prepare {machine}: exit code {done.returncode}: {done.stderr[-1000:]}")
    return done.stdout


def _sleep_until(moment: float) -> None:
    time.sleep(max(0, moment - time.monotonic()))
