"""Stories about probes that have failed."""

from dataclasses import replace

from kubette.tools.doctor.facts import (
    Need,
    Outcome,
    Probe,
)
from unit.tools.doctor.breaks import (
    BACKED,
    BAD_WEBHOOK,
    KUBELET_CONF,
    Break,
    both,
    listed,
    probed,
    webhook,
)

STORIES: list[tuple[str, Break, str]] = [
    (
        "client-refused",
        probed(Need.CLIENT, "pod/kube-proxy-a", "Unauthorized", "node01"),
        "refuses the pod's token",
    ),
    ("client-refused", probed(Need.CLIENT, KUBELET_CONF, "a new error", "node01"), "a new error"),
    ("list-failed", probed(Need.LIST, "widgets.v1.example.com", "a new error"), "a new error"),
    ("write-failed", probed(Need.WRITE, "create pods in default", "a new error"), "a new error"),
    (
        "webhook-failing",
        both(BACKED, listed("mutatingwebhookconfigurations", webhook("web")), probed(Need.WRITE, "x", BAD_WEBHOOK)),
        "kubectl describe mutatingwebhookconfigurations/policy",
    ),
    ("controller-behind", probed(Need.CONTROLLERS, "job", "job/a has not started"), "the job controller"),
    ("logs-unavailable", probed(Need.LOGS, "node/node01", "a new error", "node01"), "a new error"),
    ("service-unreachable", probed(Need.SERVICE, "service/web", "a new error", "node01"), "a new error"),
    ("lookup-failed", probed(Need.LOOKUP, "web", "a new error", "node01"), "a new error"),
    (
        "probe-untried",
        lambda f: replace(f, probes=(Probe(Need.LOGS, "", Outcome.UNTRIED, "why"),)),
        "logs, because why",
    ),
]
