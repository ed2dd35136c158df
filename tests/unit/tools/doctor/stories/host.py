"""Stories about the host and kubette itself."""

from dataclasses import replace

from kubette.tools.doctor.facts import Etcd
from kubette.tools.doctor.failures import NO_RESPONSE
from kubette.tools.log_check.incidents import Incident, Kind
from unit.tools.doctor.breaks import (
    BUSY,
    NO_SPACE,
    STAND_IN,
    Break,
    around,
    both,
    listed,
    on,
    operation,
)
from unit.tools.doctor.healthy import NOW, obj

STORIES: list[tuple[str, Break, str]] = [
    ("operation-interrupted", operation(True, "kubette abandon"), "kubette status"),
    ("operation-under-way", operation(False, "wait for it"), "wait for it"),
    ("process-stopped", lambda facts: replace(facts, stopped={"the gateway": 7}), "SIGCONT to process 7"),
    ("process-unresponsive", lambda facts: replace(facts, silent={"the gateway": "no accept"}), "no accept"),
    ("host-disk-unwritable", lambda facts: replace(facts, disk_fault="/x: full", disk_remedy="free some"), "free some"),
    ("machine-disk-full", NO_SPACE, "no space left on device"),
    ("host-inotify-exhausted", on(1, inotify_error="too many open files"), "fs.inotify.max_user_instances"),
    ("installation-moved", lambda facts: replace(facts, moved_installation="/old/kubette"), "/old/kubette"),
    ("host-busy", both(BUSY, on(0, etcd=Etcd(error=NO_RESPONSE))), "these timeouts may be no fault: etcd"),
    (
        "node-port-taken",
        around(failedNodePorts=[{"port": 30080, "protocol": "TCP", "error": 'it is in use by cluster "first"'}]),
        'it is in use by cluster "first"',
    ),
    (
        "network-policies-without-effect",
        both(around(policyRefusal="nf_tables is not available"), listed("networkpolicies", obj("deny", "default"))),
        "nf_tables is not available",
    ),
    ("stand-in-image", STAND_IN, "pod default/web"),
    (
        "kubette-fault",
        lambda facts: replace(facts, own_faults=(Incident(Kind.CRASH, "gateway", "the host", NOW, "exit code 1"),)),
        "it crashed: exit code 1",
    ),
]
