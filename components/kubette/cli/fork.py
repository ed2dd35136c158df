"""`kubette fork NAME`: a copy of a cluster as it is this instant, running beside it, with a port and a context of its own."""

import dataclasses
import os
from typing import Any

from kubette.cli import common_flags, down, up
from kubette.cluster import cluster_copy, host_checks
from kubette.cluster.access import kubeconfig_file
from kubette.cluster.errors import CommandError
from kubette.cluster.progress import Progress
from kubette.cluster.provision import hollow_nodes
from kubette.component_base.flags import FlagSet
from kubette.machines import layout, own_python, spec

USAGE = "kubette fork NAME"


def flags() -> FlagSet:
    flag_set = common_flags.flag_set("fork", f"Copy a cluster, running or not, and start the copy beside it: {USAGE}", positional=True)
    flag_set.int("api-port", 0, "The host's loopback port of the copy's API (default: the next free one after the original's).")
    return flag_set


def run(options: Any) -> int:
    up.interrupt_on_signals()
    (name,) = common_flags.arguments(options, USAGE, 1, 1)
    for each in (options.name, name):
        spec.check_name(each)
    source, place = layout.of(options.name), layout.of(name)
    original = source.load()
    _check_free(place)
    host_checks.check_folder(layout.home())
    kubeconfig_file.check_writable(kubeconfig_file.default_path(dict(os.environ)))
    up.check_host(original)
    is_chosen = "api-port" in options.changed
    api_socket = host_checks.reserve_api_port(name, options.api_port, True) if is_chosen else host_checks.reserve_port_after(original.api_port)
    place.root.mkdir(mode=0o700, exist_ok=True)
    own_python.enter(place.python)
    progress = Progress()
    with up.locked(place):
        _check_free(place)  # again: a failure removes what has this name
        progress.say(f'Forking cluster "{original.name}" as "{name}" ...')
        try:
            # The original's lock: it is neither half started nor started meanwhile.
            with up.locked(source), progress.phase("Copying the machines' disks"):
                cluster = dataclasses.replace(cluster_copy.copy(source, place), api_port=api_socket.getsockname()[1])
        except BaseException:
            down.purge(place)
            raise
        up.boot(place, cluster, hollow_nodes.read(place, cluster, ""), api_socket, progress, purge_on_failure=True)
    up.announce(place, cluster, progress)
    return 0


def _check_free(place: layout.Layout) -> None:
    if place.exists():
        name = place.root.name
        raise CommandError(f'cluster "{name}" already exists; remove it with "kubette down --name {name} --purge", or choose another name')
