"""Flags take addresses and ranges in the forms that upstream's programs take."""

import pytest

from kubette.component_base.cli import addresses
from kubette.program_options.kube_apiserver import options


@pytest.mark.parametrize(
    ("flag", "given", "meaning"),
    [
        ("service-node-port-range", "30000", "30000-30000"),
        ("service-node-port-range", "30000+100", "30000-30100"),
        ("service-node-port-range", "0-65535", "1-65535"),
        ("service-cluster-ip-range", "", "10.0.0.0/24"),
        ("advertise-address", "0.0.0.0", ""),
    ],
)
def test_the_api_server_takes_every_form(flag, given, meaning):
    assert getattr(options.flag_set().parse([f"--{flag}={given}"]), flag.replace("-", "_")) == meaning


@pytest.mark.parametrize(
    ("parse", "text", "words"),
    [
        (addresses.parse_port_range, "2-1", "end port cannot be less"),
        (addresses.parse_port_range, "65535+1", "cannot be greater than 65535"),
        (addresses.parse_port_range, f"1-{2**63}", "strconv.Atoi: .*: value out of range"),
        (addresses.parse_port_range, "1:2", "invalid syntax"),
        (addresses.parse_ip_port, "[::1]", "missing port in address"),
        (addresses.parse_ip_port, "localhost:1", "not a valid IP address"),
        (addresses.parse_ip_port, "0.0.0.0:99999", "not a valid number"),
        (addresses.parse_ip, "0.0.0.0:1", "not a valid IP address"),
    ],
)
def test_a_wrong_form_is_named(parse, text, words):
    with pytest.raises(ValueError, match=words):
        parse(text)


def test_a_network_may_have_leading_zeros_but_no_netmask():
    assert addresses.cidr("010.0.00.1/8") == "10.0.0.0/8"
    assert not addresses.cidr("10.0.0.0/255.0.0.0")
