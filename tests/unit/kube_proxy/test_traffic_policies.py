"""The kernel sends a Service's connections where its traffic policies say, with the right source address."""

import json

import pytest

from harness.networks import pods
from harness.networks.service_traffic import OUTSIDER, TARGETS

pytestmark = [pytest.mark.slow, pytest.mark.needs("unshare")]

BOTH = ["here", "there"]
EXTERNAL = ("outsider to nodePort", "outsider to externalIP", "outsider to loadBalancer")
AS_NODE = "here sees node, there sees node"
AS_POD = "here sees pod, there sees pod"
STICKY = {"sessionAffinity": "ClientIP"}
# Each state has the Service's fields, its endpoints, and the outcome of some routes. It replaces the state above it.
STATES = {
    "the default policies": (
        {},
        BOTH,
        {"pod to clusterIP": AS_POD, "outsider to clusterIP": AS_NODE, **dict.fromkeys(EXTERNAL, AS_NODE)},
    ),
    "an endpoint that calls itself": ({}, ["here"], {"here to clusterIP": "here sees node"}),
    "external traffic stays local": (
        {"externalTrafficPolicy": "Local"},
        BOTH,
        {"pod to loadBalancer": AS_POD, "node to nodePort": AS_NODE, **dict.fromkeys(EXTERNAL, "here sees outsider")},
    ),
    "no local endpoint for external traffic": (
        {"externalTrafficPolicy": "Local"},
        ["there"],
        {"pod to nodePort": "there sees pod", **dict.fromkeys(EXTERNAL, "silence")},
    ),
    "internal traffic stays local": (
        {"internalTrafficPolicy": "Local"},
        BOTH,
        {"pod to clusterIP": "here sees pod", "outsider to nodePort": AS_NODE},
    ),
    "no local endpoint for internal traffic": (
        {"internalTrafficPolicy": "Local"},
        ["there"],
        {"pod to clusterIP": "silence", "outsider to nodePort": "there sees node"},
    ),
    "source ranges guard only the load balancer": (
        {"loadBalancerSourceRanges": [f"{OUTSIDER}/32"]},
        BOTH,
        {"outsider to loadBalancer": AS_NODE, "pod to loadBalancer": "silence", "pod to nodePort": AS_NODE},
    ),
    "an IPv4 range that is written as IPv6": (
        {"loadBalancerSourceRanges": [f"::ffff:{OUTSIDER}/128"]},
        BOTH,
        {"outsider to loadBalancer": AS_NODE, "pod to loadBalancer": "silence"},
    ),
    "a client with affinity": (STICKY, ["there"], {"pod to clusterIP": "there sees pod"}),
    "the client stays when an endpoint is added": (STICKY, BOTH, {"pod to clusterIP": "there sees pod"}),
    "the client moves when its endpoint is removed": (STICKY, ["here"], {"pod to clusterIP": "here sees pod"}),
    "the client does not move back": (STICKY, BOTH, {"pod to clusterIP": "here sees pod"}),
    "no endpoints": ({}, [], {f"outsider to {target}": "refused" for target in TARGETS}),
}


@pytest.mark.parametrize("mode", ["nftables", pytest.param("iptables", marks=pytest.mark.needs("iptables-restore"))])
def test_connections_follow_each_change_of_the_service(mode, tmp_path):
    script = "from harness.networks.service_traffic import main; main()"
    done = pods.run(pods.AS_USER, script, str(tmp_path), mode, json.dumps(STATES))
    assert done.returncode == 0, done.stderr
    assert json.loads(done.stdout) == {name: routes for name, (_, _, routes) in STATES.items()}
