"""The routes on the switch to the pod networks of the nodes (upstream: the cloud's route controller)."""

from kubette.component_base import logs
from kubette.machines.isolation import network
from kubette.stdx import ip_family
from kubette.stdx.netlink import Netlink, split_network

log = logs.logger(__name__)

_WITHHELD_TABLE = 101
_WITHHELD_PRIORITY = 32001  # It comes before the rule for the main table.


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


def withhold(destinations: frozenset[str]) -> None:
    """Drop what machines send to these destinations through the switch's router, and nothing else."""
    with Netlink() as netlink:
        current = netlink.destinations_in(_WITHHELD_TABLE)  # An earlier gateway may have left some.
        try:
            for destination in current - destinations:
                netlink.delete_blackhole(*split_network(destination), _WITHHELD_TABLE)
            for destination in destinations - current:
                family = ip_family.of(destination).number
                netlink.route_by_table(network.BRIDGE, _WITHHELD_TABLE, _WITHHELD_PRIORITY, family)
                netlink.add_blackhole(*split_network(destination), _WITHHELD_TABLE)
        except OSError as error:  # The kernel may lack policy routing.
            log.error("Failed to withhold route", err=error)
