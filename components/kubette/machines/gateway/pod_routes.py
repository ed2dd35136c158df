"""The routes on the switch to the pod networks of the nodes (upstream: the cloud's route controller)."""

from kubette.component_base import logs
from kubette.machines.isolation import network
from kubette.stdx.netlink import Netlink

log = logs.logger(__name__)


def apply_routes(current: dict[str, str], wanted: dict[str, str]) -> dict[str, str]:
    """Change the routes of the calling thread's network, and return those that it has afterwards."""
    if wanted == current:
        return current
    routes = dict(current)
    with Netlink() as netlink:
        for destination in current.keys() - wanted.keys():
            network.delete_route(netlink, destination)
            del routes[destination]
        for destination, gateway in sorted(wanted.items()):
            if routes.get(destination) == gateway:
                continue
            try:
                network.replace_route(netlink, destination, gateway)
            except (OSError, ValueError) as error:  # The gateway is outside the switch, or the network is absurd.
                log.error("Failed to set route", err=error, destination=destination, gateway=gateway)
                continue
            routes[destination] = gateway
            log.info("Set route", destination=destination, gateway=gateway)
    return routes
