"""The addresses of LoadBalancer Services in cases that take several clusters, or hundreds of Services."""

import pytest

from kubette.apimachinery.objects import Object
from kubette.component_base.node.load_balancer_network import block_of
from kubette.machines.gateway.service_balancers import plan


def service_at(address: str) -> Object:
    return {"metadata": {"name": "web"}, "spec": {"type": "LoadBalancer"}, "status": plan.status_with(address)}


def test_a_fork_replaces_the_addresses_of_its_original() -> None:
    service = service_at("127.56.43.7")
    assert not plan.has_foreign_status(service)
    assert plan.choose_address(service, block_of(6443), set()) == "127.56.43.7"
    assert plan.choose_address(service, block_of(6444), {"127.56.44.1"}) == "127.56.44.2"


def test_a_full_range_is_an_error_that_names_it() -> None:
    block = block_of(6443)
    with pytest.raises(plan.NoAddressError, match=r"all addresses of 127\.56\.43\.0/24 are in use"):
        plan.choose_address(service_at(""), block, {str(address) for address in block})
