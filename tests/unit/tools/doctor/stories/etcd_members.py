"""Stories about a cluster with three control planes, each with a member of etcd."""

import json
from dataclasses import replace

from kubette.tools.doctor.facts import Container, Etcd, Need
from kubette.tools.doctor.failures import NO_RESPONSE
from unit.tools.doctor.breaks import Break, both, emptied, flag, on, probed, unjoined, without

ADDRESSES = ("192.168.56.11", "192.168.56.22", "192.168.56.23")
URLS = tuple(f"https://{address}:2380" for address in ADDRESSES)
MEMBERS = tuple({"ID": 10 + n, "name": f"m{n}", "peerURLs": [url]} for n, url in enumerate(URLS))
STATUSES = tuple({"Status": {"header": {"member_id": each["ID"]}, "leader": 10}} for each in MEMBERS)
TIMEOUT = "dial tcp 192.168.56.23:2380: i/o timeout"


def trio(facts):
    """The machines 0 to 2 become control planes, and the worker is machine 3."""
    first, worker = facts.machines
    planes = []
    for n, url in enumerate(URLS):
        settings = {"name": f"m{n}", "initial-advertise-peer-urls": url, "listen-peer-urls": url}
        peers = {each: {"cluster_id": 7} for each in URLS}
        etcd = Etcd(MEMBERS, STATUSES, member_id=10 + n, cluster_id=7, peers=peers, settings=settings)
        commands = dict(first.commands)
        commands["etcd"] += tuple(f"--{name}={value}" for name, value in settings.items())
        commands["kube-apiserver"] += (f"--advertise-address={ADDRESSES[n]}",)
        planes.append(
            replace(first, name=f"cp{n}", node=first.name, address=ADDRESSES[n], etcd=etcd, commands=commands)
        )
    return replace(facts, machines=(*planes, worker))


def says(index, **changes) -> Break:
    return on(index, etcd=lambda machine: replace(machine.etcd, **changes))


def hears(index, peer, **answer) -> Break:
    return on(index, etcd=lambda machine: replace(machine.etcd, peers={**machine.etcd.peers, URLS[peer]: answer}))


def runs_with(index, flag, value) -> Break:
    return on(index, etcd=lambda machine: replace(machine.etcd, settings={**machine.etcd.settings, flag: value}))


def ends(index, error, level="fatal") -> Break:
    line = json.dumps({"level": level, "msg": "failed", "error": error}, separators=(",", ":"))
    ended = Container("etcd", "etcd-cp", "kube-system", "CONTAINER_EXITED", 2, (line,))
    return on(index, etcd=Etcd(error="connection refused"), containers=lambda m: (ended, *m.containers[1:]))


def others_list(*last) -> Break:
    return both(trio, *(says(n, members=(*MEMBERS[:2], *last), statuses=STATUSES[:2]) for n in (0, 1)))


REMOVED = ends(2, "the member has been permanently removed from the cluster", "warn")
ADDED = others_list({"ID": 99, "name": "", "peerURLs": [URLS[2]]})
BEGUN_ANEW = says(2, members=MEMBERS[2:], statuses=STATUSES[2:])
RESTORED = both(trio, says(0, members=({**MEMBERS[0], "peerURLs": ["http://localhost:2380"]}, *MEMBERS[1:])))
HALF_JOINED = both(
    on(2, etcd=None, commands=lambda m: {"kube-apiserver": m.commands["kube-apiserver"]}),
    unjoined(2),
    without(2, "/var/lib/kubelet/config.yaml"),
)
RESTARTED = both(
    trio,
    says(0, error=NO_RESPONSE),
    hears(0, 0, cluster_id=7, members=MEMBERS),
    hears(0, 1, error="refused"),
    hears(0, 2, error="refused"),
)

# Each of these must be its cluster's only finding.
ALONE: list[tuple[str, Break, str]] = [
    ("etcd-member-refused", both(others_list(), REMOVED), f"directory; add a member with the peer URL {URLS[2]}"),
    ("etcd-member-refused", both(ADDED, REMOVED), "data directory; start etcd with --initial-cluster-state=existing"),
    (
        "etcd-member-refused",
        both(others_list(MEMBERS[2]), ends(2, "member c has already been bootstrapped")),
        "remove the member c, which cannot start",
    ),
    (
        "etcd-member-refused",
        both(ADDED, ends(2, "error validating peerURLs {}: member count is unequal")),
        f"--initial-cluster=m0={URLS[0]},m1={URLS[1]},m2={URLS[2]}",
    ),
    (
        "etcd-cluster-id-mismatch",
        both(ADDED, says(2, error=NO_RESPONSE, statuses=()), hears(2, 2, cluster_id=8)),
        f"this member has 8, and {URLS[0]} has 7",
    ),
    ("etcd-peer-unreachable", both(trio, hears(0, 2, error=TIMEOUT), hears(1, 2, error=TIMEOUT)), "both members run"),
    ("etcd-peer-unreachable", both(trio, hears(2, 0, error="EOF"), hears(1, 2, error="x509: no")), "on cp2: openssl"),
    (
        "etcd-peer-unreachable",
        both(
            trio, hears(0, 2, error="dial tcp: connection refused"), runs_with(2, "listen-peer-urls", "http://[::]:1")
        ),
        "it listens for peers at http://[::]:1",
    ),
    ("etcd-member-refused", both(others_list(MEMBERS[2]), ends(2, "failed to open database", "panic")), "are damaged"),
    (
        "etcd-peer-url-wrong",
        both(RESTORED, ends(2, "cannot fetch cluster info")),
        f"member a to the peer URL {URLS[0]}",
    ),
    ("etcd-emptied", both(emptied, lambda facts: replace(facts, objects=None, api_error="forbidden")), "no such key"),
    ("etcd-permission-denied", probed(Need.LIST, "pods", "etcdserver: permission denied"), "apiserver-etcd-client"),
    ("etcd-member-left-behind", both(others_list(MEMBERS[2]), HALF_JOINED), "remove the member c"),
    ("etcd-still-forced", both(trio, flag("etcd", "force-new-cluster", "true")), "drops all other members"),
    ("etcd-still-forced", both(trio, flag("etcd", "force-new-cluster", "1")), "drops all other members"),
    ("etcd-split", both(others_list(MEMBERS[2]), BEGUN_ANEW), "if you do not need the data of cp2"),
    ("etcd-unavailable", says(0, members=({"ID": 1, "name": "a"}, {"ID": 2}), read_error="x"), "2 (never started)"),
]
STORIES = [
    *ALONE,
    ("etcd-member-left-behind", both(trio, on(2, node="deleted")), "deleting a Node leaves its member"),
    ("etcd-member-left-behind", both(others_list(MEMBERS[2]), on(2, is_reset=True, commands={}, etcd=None)), "wiped"),
    ("etcd-member-refused", ends(0, "walpb: crc mismatch"), "or else restore a snapshot"),
    ("etcd-unavailable", both(RESTARTED, ends(1, "x"), ends(2, "x")), "these do not respond: m1, m2"),
]
HARMLESS = [trio, both(trio, hears(0, 2, error=TIMEOUT), lambda facts: replace(facts, threads_per_cpu=9))]
