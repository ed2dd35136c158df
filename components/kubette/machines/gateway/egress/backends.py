"""Chooses the backend that forwards egress traffic: the first that works here, and the next when that one exits."""

import asyncio
import functools
import os
import shutil
import signal
import socket
import subprocess
from collections.abc import Callable

from kubette.component_base import logs
from kubette.kernel import descriptors
from kubette.machines import spec
from kubette.machines.gateway.egress import relay, sockets, uplink
from kubette.machines.isolation import namespaces
from kubette.stdx import polling
from kubette.stdx.ready import readable

log = logs.logger(__name__)

START_TIMEOUT_S = 10.0
START_POLL_S = 0.01
RETRY_S = 10.0
SWITCH = "/proc/self/fd/0"  # pasta first gives up the right to look at our /proc, and closes all other descriptors
# These options turn off each backend's access to the host's loopback, its DNS and its inbound port forwarding.
ARGUMENTS = {
    "pasta": (
        "--foreground --quiet --ipv4-only --no-dhcp --no-map-gw --runas=0 --tcp-ports=none --udp-ports=none "
        "--tcp-ns=none --udp-ns=none "
        f"--address={uplink.ADDRESS} --netmask=24 --gateway={uplink.ROUTER} --ns-ifname={uplink.DEVICE} "
        f"--no-netns-quit --netns={SWITCH}"
    ),
    "slirp4netns": (
        f"--disable-host-loopback --disable-dns --cidr={uplink.NETWORK} --netns-type=path {SWITCH} {uplink.DEVICE}"
    ),
}


async def keep_open(
    choice: str, pod_network: str, host: sockets.Host, report: Callable[[dict[str, str]], None]
) -> None:
    """Run forever. `report` gets the backend's name under the key `carrier`, or an `error` while none works."""
    installed = [name for name in spec.EGRESS_BACKENDS if name not in ARGUMENTS or shutil.which(name)]
    failures: dict[str, str] = {}
    while True:
        for name in installed if choice == "auto" else [choice]:
            ready = functools.partial(report, {"carrier": name})
            try:
                await asyncio.to_thread(uplink.reset, pod_network)
                await (_run(name, host, ready) if name in ARGUMENTS else relay.carry(host, ready))
            except OSError as error:
                before = failures.get(name)
                failures[name] = error.strerror or str(error)
                if before != failures[name]:
                    log.warning("Egress failed", backend=name, err=failures[name])
        report({"error": "; ".join(f"{name}: {why}" for name, why in failures.items())})
        await asyncio.sleep(RETRY_S)


def _spawn(name: str) -> "subprocess.Popen[bytes]":
    """Start a backend. This runs in the host's thread, because a child inherits its thread's network namespace."""
    command = [name, *ARGUMENTS[name].split()]
    with open("/proc/self/ns/net") as switch:  # the main thread's namespace
        return subprocess.Popen(command, stdin=switch, preexec_fn=lambda: namespaces.die_with_parent(signal.SIGKILL))


async def _run(name: str, host: sockets.Host, ready: Callable[[], None]) -> None:
    """Run a backend until it exits, and then raise OSError."""
    process = await asyncio.get_running_loop().run_in_executor(host.thread, _spawn, name)
    ended = descriptors.pidfd_open(process.pid)
    try:
        async with asyncio.timeout(START_TIMEOUT_S):
            # pasta does not say when its device is there.
            async for _ in polling.Attempts(pause=START_POLL_S):
                if process.poll() is not None or uplink.DEVICE in dict(socket.if_nameindex()).values():
                    break
        if process.poll() is None:
            await asyncio.to_thread(uplink.route_by_tap)
            ready()
            await readable(ended)
    except TimeoutError:
        raise OSError(f"it made no device within {START_TIMEOUT_S:.0f} s") from None
    finally:
        os.close(ended)
        process.kill()
        process.wait()
    raise OSError(f"it exited with status {process.returncode}; logs/gateway.log has its output")
