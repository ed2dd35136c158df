"""Wires the page's server, prints its address, and runs until a signal."""

import asyncio
import contextlib
import os
import secrets
import signal
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

from aiohttp import web

from kubette.cluster.access import launcher
from kubette.cluster.errors import CommandError
from kubette.component_base import logs
from kubette.component_base.http import http_server
from kubette.machines import layout, spec
from kubette.stdx import system_errors, tasks
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.terminal import print_err, print_out
from kubette.tools.ui.api_watch import ApiWatch
from kubette.tools.ui.etcd_watch import EtcdWatch
from kubette.tools.ui.evictions import EvictionLog
from kubette.tools.ui.interruptions import Interruptions
from kubette.tools.ui.machine_ports import MachinePorts
from kubette.tools.ui.machine_sockets import MachineSockets
from kubette.tools.ui.machine_watch import MachineWatch
from kubette.tools.ui.recorder import Recorder
from kubette.tools.ui.runs import Runs
from kubette.tools.ui.server import Server
from kubette.tools.ui.status_watch import StatusWatch
from kubette.tools.ui.trials import Trials
from kubette.tools.ui.world import World

SHUTDOWN_TIMEOUT_S = 1.0


class _Unsaid:
    """Discards log lines. The page shows that the API is down, so ten reflectors need not say so in the terminal."""

    def write(self, *_: object, **__: object) -> None: ...


def run(cluster_dir: layout.Layout, cluster: spec.Cluster, sockets: MachineSockets, port: int, opens: bool) -> int:
    try:
        listener = socket.create_server(("127.0.0.1", port))
    except OSError as error:
        raise CommandError(
            f"cannot listen on 127.0.0.1:{port}: {system_errors.by_number(error)}; choose another with --port"
        ) from None
    launcher.publish(listener.getsockname()[1])
    logs.set_sink(_Unsaid())
    token = secrets.token_hex(16)
    url = f"http://127.0.0.1:{listener.getsockname()[1]}/{token}/"
    if opens and launcher.is_present():
        launcher.ask("open_page", url)
    has_desktop = any(os.environ.get(name) for name in ("DISPLAY", "WAYLAND_DISPLAY", "BROWSER"))
    with listener, _opened(url) if opens and has_desktop else contextlib.nullcontext():
        asyncio.run(_serve(cluster_dir, cluster, sockets, listener, token, url))
    return 0


async def _serve(
    cluster_dir: layout.Layout,
    cluster: spec.Cluster,
    sockets: MachineSockets,
    listener: socket.socket,
    token: str,
    url: str,
) -> None:
    world = World(SYSTEM_CLOCK.wall())
    api = ApiWatch(cluster_dir, world)
    machines = MachineWatch(cluster_dir, cluster, world)
    ports = MachinePorts(sockets, lambda: machines.pids)
    etcd = EtcdWatch(cluster_dir, cluster, world, ports)
    recorder = Recorder(cluster_dir, cluster, world, (api, machines, etcd), ports)
    runs = Runs(world)
    evictions = EvictionLog(world)
    server = Server(cluster_dir, cluster, world, api, recorder, runs, token, dict(os.environ))
    status = StatusWatch(cluster_dir, cluster, world, (api, machines), evictions)
    parts = [api.run, machines.run, etcd.run, recorder.run, status.run, Interruptions(cluster_dir, runs, evictions).run]
    if cluster.abilities.runs_pods:
        parts += [status.scan, Trials(cluster_dir, world, server.has_pages).run]
    runner = web.AppRunner(
        server.application(), access_log=None, logger=http_server.LOGGER, shutdown_timeout=SHUTDOWN_TIMEOUT_S
    )
    ended = asyncio.Event()
    for which in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        asyncio.get_running_loop().add_signal_handler(which, ended.set)
    await runner.setup()
    async with tasks.Scope() as scope:
        try:
            await machines.look()  # etcd's members are asked through their machines
            for part in parts:
                scope.start(tasks.guard(part, _report))
            await web.SockSite(runner, listener).start()
            print_out(
                f'Cluster "{cluster.name}" is shown at',
                url,
                "Anyone with this address has full control of the cluster. Press Ctrl-C to stop.",
            )
            await ended.wait()
        finally:
            await runner.cleanup()


def _report(error: BaseException) -> None:
    print_err(f"warning: a watch failed and begins again: {type(error).__name__}: {error}")


@contextlib.contextmanager
def _opened(url: str) -> Iterator[None]:
    """Open the URL in a browser through a redirecting file, because every local user can read a command line."""
    with tempfile.TemporaryDirectory(prefix="kubette-ui-") as folder:
        page = Path(folder, "open.html")
        page.write_text(f'<!doctype html><title>kubette</title><meta http-equiv="refresh" content="0;url={url}">\n')
        silent = subprocess.DEVNULL
        subprocess.Popen(
            [sys.executable, "-P", "-m", "webbrowser", page.as_uri()],
            stdin=silent,
            stdout=silent,
            stderr=silent,
            start_new_session=True,
        )
        yield
