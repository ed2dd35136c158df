"""The add-on `registry`: the CNCF's Distribution registry, on the host's loopback.

The cluster's pulls are made on the host, so one name serves for pushes and for pulls.
"""

import socket

from kubette.apimachinery import k8s
from kubette.cluster import status
from kubette.cluster.access import on_machines
from kubette.cluster.errors import CommandError
from kubette.machines import attachments
from kubette.machines.host import port_holder
from kubette.stdx import ip_family, polling
from kubette.tools.addons import objects
from kubette.tools.addons.addon import Addon, Request
from kubette.tools.addons.site import POLL_S, Site

ADDON = Addon(
    name="registry",
    description="A local image registry",
    image="docker.io/library/registry:2.8.3",
    namespace="kubette-registry",
    workload="registry",
)
DEFAULT_PORT = 5001  # as in kind's guide
PORTS_TRIED = 100
COMMAND_TIMEOUT_S = 30.0
_CERTS_DIRECTORY = "/etc/containerd/certs.d"


async def enable(site: Site, request: Request) -> list[str]:
    """Return what to tell the user."""
    port = _choose_port(request.port, _port_of(await site.service(ADDON)))
    await objects.check_names_are_free(site.client, _hosting(site, "", port))
    await objects.apply(site.client, objects.read("registry", image=request.image or ADDON.image, port=port))
    where = await site.wait_serving(ADDON, port, request.timeout_s)
    host = ip_family.host_port(where.host, where.port)
    await _announce(site, host, port)
    return [f"The registry is at {host}. Push an image as {host}/app:dev, and use the same name in pods."]


async def announce_in_fork(site: Site) -> None:
    """Tell tools and containerd of the fork's own port, because they would push to the original's registry."""
    port = _port_of(await site.service(ADDON))
    if not port:
        return
    where = await polling.until(lambda: site.host_port(ADDON, port), COMMAND_TIMEOUT_S, POLL_S)
    await _announce(site, ip_family.host_port(where.host, where.port) if where else "", port)


async def _announce(site: Site, host: str, port: int) -> None:
    service = await site.service(ADDON)
    if site.cluster.has_containerd and host and service is not None:
        _point_containerd(site, host, f"http://{ip_family.host_port(service['spec']['clusterIP'], port)}")
    await objects.apply(site.client, _hosting(site, host, port))


async def disable(site: Site, timeout_s: float) -> None:
    host = await address(site)
    if site.cluster.has_containerd and host:
        _run_on_nodes(site, ["rm", "-rf", f"{_CERTS_DIRECTORY}/{host}"])
    await site.remove(ADDON, all_objects(site), timeout_s)


def all_objects(site: Site) -> list[k8s.KubeObject]:
    return objects.read("registry", image=ADDON.image, port=DEFAULT_PORT) + _hosting(site, "", DEFAULT_PORT)


async def address(site: Site) -> str:
    where = site.host_port(ADDON, _port_of(await site.service(ADDON)))
    return ip_family.host_port(where.host, where.port) if where else ""


def _hosting(site: Site, host: str, port: int) -> list[k8s.KubeObject]:
    return objects.read("registry-hosting", host=host, port=port, dns_domain=site.cluster.dns_domain)


def _port_of(service: k8s.Service | None) -> int:
    return service["spec"]["ports"][0]["port"] if service else 0


def _choose_port(requested: int, current: int) -> int:
    """Choose a free port at first, and then keep it by default, because it is part of every image's name."""
    if current and requested in (0, current):
        return current
    ports = [requested] if requested else range(DEFAULT_PORT, DEFAULT_PORT + PORTS_TRIED)
    for port in ports:
        if not _why_not_free(port):
            return port
    raise CommandError(f"cannot open port {ports[0]} for the registry: {_why_not_free(ports[0])}")


def _why_not_free(port: int) -> str:
    try:
        socket.create_server((attachments.LOOPBACK, port)).close()
    except PermissionError:
        return "only root may open so low a port"
    except OSError:
        return f"it is in use by {port_holder.holder(port, 'TCP')}"
    return ""


def _point_containerd(site: Site, host: str, url: str) -> None:
    """Point the real containerd at the registry. It pulls on its machine, where localhost is not the host."""
    script = 'mkdir -p "$1" && echo "$2" > "$1/hosts.toml"'
    _run_on_nodes(site, ["sh", "-c", script, "sh", f"{_CERTS_DIRECTORY}/{host}", f'[host."{url}"]'])


def _run_on_nodes(site: Site, command: list[str]) -> None:
    for machine in status.read(site.cluster_dir)["machines"]:
        if machine["state"] != "running" or machine["role"] == "etcd":
            continue
        done = on_machines.run(machine["pid"], command, COMMAND_TIMEOUT_S)
        if done.code:
            raise CommandError(f"cannot configure containerd on {machine['name']}: {done.output.strip()}")
