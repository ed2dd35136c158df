"""A fault between machines holds for every frame, judged by raw sockets and by the real keepalived."""

import subprocess
import uuid
from pathlib import Path

import pytest

from harness.faults import frame_station
from harness.processes.eventually import eventually
from kubette.machines import layout
from kubette.tools.chaos.api import Chaos

pytestmark = [pytest.mark.needs("ip", "curl")]

MACHINES = ("controlplane", "node01", "node02")
GATEWAY = "192.168.56.1"
NODE01 = "192.168.56.12"
VIRTUAL = "192.168.56.200"
ROUTED = "192.168.56.201"
TO_ALL = set(frame_station.TO_ALL)
TO_NODE02 = {VIRTUAL, ROUTED, "fe80::99%eth0", "fd99::2"}
REFUSED = 7
KEEPALIVED = """
global_defs {
  vrrp_version 3
}
vrrp_instance shop {
  interface eth0
  virtual_router_id 51
  priority %d
  advert_int 0.5
  use_vmac
  virtual_ipaddress {
    192.168.56.210/32
  }
}
"""


def start_station(cluster, machine):
    cluster("ssh", machine, "--", "tee", "/root/station.py", stdin=Path(frame_station.__file__).read_text())
    cluster.typed(machine, "setsid python3 /root/station.py listen >/run/heard 2>&1 &")
    eventually(lambda: cluster.on(machine, "cat", "/run/heard"), lambda text: "listening" in text)


def add_addresses(cluster):
    addresses = (VIRTUAL, ROUTED, "fe80::99/64 nodad", "fd99::2/64 nodad")
    cluster.typed("node02", " && ".join(f"ip address add {each} dev eth0" for each in addresses))


@pytest.fixture(scope="module")
def mine(new_cluster):
    cluster = new_cluster("frames")
    cluster.up("--machines-only", "--workers=2", "--ip-family=dual")
    for machine in MACHINES:
        start_station(cluster, machine)
    add_addresses(cluster)
    cluster.typed("node01", f"ip address add fd99::1/64 nodad dev eth0 && ip route add {ROUTED} via {GATEWAY}")
    yield cluster
    cluster.stop()


@pytest.fixture
def chaos(mine):
    made = Chaos(layout.Layout(mine.home / mine.name))
    yield made
    made.heal()


def send(cluster, machine, addresses):
    """Return a function that tells which of these frames a machine has heard, and how late."""
    text = uuid.uuid4().hex
    cluster.on(machine, "python3", "/root/station.py", "send", text, *addresses)

    def heard(receiver, expected):
        def read():
            return [line.split()[1:] for line in cluster.on(receiver, "cat", "/run/heard").split("\n") if text in line]

        lines = eventually(read, lambda lines: len(lines) >= len(expected))
        assert sorted(address for address, _ in lines) == sorted(expected)
        return [float(delay) for _, delay in lines]

    return heard


def test_a_partition_takes_every_frame_also_after_a_reboot_and_spares_a_third_machine(mine, chaos):
    send(mine, "node01", TO_ALL | TO_NODE02)("node02", TO_ALL | TO_NODE02)
    with chaos.partition("w1", "w2"):
        for is_rebooted in (False, True):
            if is_rebooted:
                chaos.restart("w2").heal()
                start_station(mine, "node02")
                add_addresses(mine)
            heard = send(mine, "node01", TO_ALL | TO_NODE02)
            heard("controlplane", TO_ALL)
            heard("node02", ())
            send(mine, "node02", TO_ALL)("node01", ())
    send(mine, "node01", TO_ALL | TO_NODE02)("node02", TO_ALL | TO_NODE02)


def test_the_other_way_stays_open_although_no_arp_reply_passes(mine, chaos):
    with chaos.partition("w1", "w2", one_way=True):
        send(mine, "node01", TO_ALL | TO_NODE02)("node02", ())
        mine.typed("node02", "ip neighbour flush all")
        send(mine, "node02", {NODE01, *TO_ALL})("node01", {NODE01, *TO_ALL})


def test_a_link_carries_every_frame_once(mine, chaos):
    with chaos.link("w1", "w2", delay=0.2):
        heard = send(mine, "node01", TO_ALL | TO_NODE02)
        assert min(heard("node02", TO_ALL | TO_NODE02)) >= 0.2
        heard("controlplane", TO_ALL)
    with chaos.link("w1", "w2", loss=1):
        heard = send(mine, "node01", TO_ALL | TO_NODE02)
        heard("controlplane", TO_ALL)
        heard("node02", ())


def test_a_virtual_address_loses_the_gateway_but_not_the_router(mine, chaos):
    def call_gateway() -> subprocess.CompletedProcess[str]:
        return mine.run("ssh", "node02", "--", "curl", "-sm1", "--noproxy", "*", "--interface", VIRTUAL, f"{GATEWAY}:9")

    assert call_gateway().returncode == REFUSED
    for cut in (
        lambda: chaos.partition("w2", "gateway"),
        lambda: chaos.partition("gateway", "w2", one_way=True),
        lambda: chaos.link("w2", "gateway", loss=1, one_way=True),
        lambda: chaos.partition("w1,w2"),
    ):
        with cut():
            assert call_gateway().returncode != REFUSED
            send(mine, "node01", {ROUTED})("node02", {ROUTED})
    for left, right in (("w2", "gateway"), ("gateway", "w2"), ("w1", "w2")):
        with chaos.link(left, right, delay=0.01, reset=1) as fault:
            assert "was reset" in fault.proof


@pytest.mark.needs("keepalived")
def test_keepalived_splits_its_brain_and_a_client_keeps_the_master_on_its_side(mine, chaos):
    def wait_for_masters(*wanted):
        def masters():
            return tuple(each for each in MACHINES[1:] if "56.210" in mine.on(each, "ip", "address"))

        eventually(masters, lambda found: found == wanted)

    def responders():
        line = "for _ in $(seq 20); do curl -sfm2 --noproxy '*' 192.168.56.210:8000/hostname || exit; sleep 0.05; done"
        return set(mine.typed("controlplane", line).split())

    for machine, priority in (("node01", 150), ("node02", 100)):
        mine("ssh", machine, "--", "tee", "/root/vrrp.conf", stdin=KEEPALIVED % priority)
        mine.typed(machine, "setsid keepalived -nlP -f /root/vrrp.conf >/root/vrrp.log 2>&1 &")
        mine.typed(machine, "setsid python3 -m http.server -d /etc >/dev/null 2>&1 &")
        eventually(lambda machine=machine: mine.on(machine, "ss", "-ltn"), lambda text: ":8000" in text)
    wait_for_masters("node01")
    for left, right, master in (("w1", "w2,cp1", "node02"), ("w1,cp1", "w2", "node01")):
        with chaos.partition(left, right):
            wait_for_masters("node01", "node02")
            assert responders() == {master}
        wait_for_masters("node01")
        assert responders() == {"node01"}


def test_a_lone_side_is_cut_off_from_a_new_machine_and_after_a_pause(mine, chaos):
    with chaos.pause("w1"):
        chaos.partition("w1")
    mine("machine", "add")
    start_station(mine, "node03")
    heard = send(mine, "node03", TO_ALL)
    heard("controlplane", TO_ALL)
    heard("node01", ())
    send(mine, "node01", TO_ALL)("node03", ())
