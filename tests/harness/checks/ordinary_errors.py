"""Pure: sorts the error lines that upstream's programs write too, by what may explain them.

`error_rules.py` decides when a line of each class passes.
"""

import enum
import re
from collections.abc import Iterable


class Cause(enum.Enum):
    USER = enum.auto()  # A user's object or program is wrong, and may stay so.
    TIMEOUT = enum.auto()
    RACE = enum.auto()  # The next attempt succeeds.
    OUTAGE = enum.auto()
    REFUSAL = enum.auto()  # The API server does not know the client, or does not allow its request.
    UNKNOWN = enum.auto()  # Nothing explains the line.


# The patterns down to `USERS_CAUSES` are searched in a line's `err`.
DAMAGE = ("corrupt", "code = DataLoss")
MISSING_RULE = r'forbidden: User \\*"'
# kubeadm binds its administrator only after it has waited for the whole control plane, and the gateway asks earlier.
ADMIN_NOT_YET_BOUND = f"{MISSING_RULE}kubernetes-admin"
NOT_YET_RELATED = (
    "no relationship found between node"  # The node authorizer has not seen the pod yet, or has seen it go.
)
# An apply to a ClusterRole that was just deleted would create it, which upstream's controller may not do either.
AGGREGATED_ROLE_IS_GONE = r'clusterrole-aggregation-controller\\*" cannot create resource \\*"clusterroles'
# API servers that start together all create that Service, and only one of them gets its address.
SERVICE_OF_ANOTHER_SERVER = "unable to sync kubernetes service: .* provided IP is already allocated"
UNKNOWN_CLIENT = (r"\bUnauthorized\b", "the server has asked for the client to provide credentials")
# Every loop of upstream's logs an error while a peer is down, starting or cut off.
OUTAGES = (
    "connection refused",
    "connection timed out",
    "no route to host",
    "network is unreachable",
    "code = Unavailable",
    "etcdserver: (no leader|not leader|leader changed|server stopped|unhealthy cluster|rpc not supported for learner)",
    "connection (error: |is closing|is draining)",
    "error reading from server",
    "the server is currently unable to handle the request",
    "apiserver is shutting down",
    "etcd was restored from a backup",
    "exit status -(9|15)",  # The machine is going down.
    "no space left on device",
)
# A busy computer causes these too.
TIMEOUTS = (
    "i/o timeout",
    "context deadline exceeded",
    "code = DeadlineExceeded",
    "etcdserver: request timed out",
    "keepalive ping failed",
    "[Tt]oo many requests",
    "Timeout: ",
)
RACES = (
    # A cache was behind.
    "the object has been modified",
    r'" not found',
    "already exists",
    "because it is being terminated",
    r"storage is \(re\)initializing",
    "required revision has been compacted",
    "requested lease not found",
    # An API server ended between a Service's allocation and its write.
    "(is not allocated|has a wrong reference); repairing",
    "appears to have leaked",
    # A certificate has expired before its renewal.
    "certificate (has expired|in .* is expired)",
    # One side has closed a connection that the other was about to use.
    "connection reset by peer",
    "broken pipe",
    "use of closed network connection",
    r"\bEOF\b",
    "context canceled",
    "code = Canceled",
    "RST_STREAM",
    "without sending trailers",
)
# A controller retries for as long as the user's own rules refuse what the user has asked for.
USERS_CAUSES = (
    "(exceeded|failed|insufficient) quota",
    "(maximum|minimum) \\S+ usage per ",  # A LimitRange.
    "violates PodSecurity",
    "admission webhook .* denied the request",
    "failed calling webhook",
    "ValidatingAdmissionPolicy .* denied request",
    "error looking up service account",
    "no PriorityClass with name",
    "no remaining CIDRs",
)

# Upstream logs the following messages as errors. The comments say where the source of Kubernetes 1.36 has them.
# These tell of a user's pod, image, volume, manifest or credentials, so the cause may be anything.
USERS_MESSAGES = (
    # pkg/kubelet
    "Could not process manifest file",
    "CreatePodSandbox for pod failed",
    "Error syncing pod, skipping",
    "Failed to execute PostStartHook",
    "PreStop hook failed",
    "Unable to authenticate the request due to an error",
    # pkg/volume and pkg/kubelet/pluginmanager have these words inside unstructured lines.
    "RegisterPlugin error",
    "UnmountDevice failed",
    "UnmountVolume.TearDown failed",
    # k8s.io/apiserver
    "Unable to authenticate the request",
    # k8s.io/cri-client
    "PullImage from image service failed",
)
# These count as a race, unless their cause says more.
RETRIED_MESSAGES = (
    # pkg/kubelet
    "Authorization error",
    "Container runtime network not ready",
    "Container runtime sanity check failed",
    "Error updating node status, will retry",
    "Eviction manager: failed to get summary stats",
    "Failed to create legacy symbolic link",
    "Failed to ensure lease exists, will retry",
    "Failed to get node when trying to set owner ref to the node lease",
    "Failed to remove container",
    "Failed to remove image",
    "Failed to remove orphaned pod dir",
    "Failed to remove sandbox",
    "Failed to rotate log for container",
    "Failed to set some node status fields",
    "Failed to start healthz server",
    "Failed to stop sandbox before removing",
    "GenericPLEG: Unable to retrieve pods",
    "Skipping pod synchronization",
    "Unable to register node with API server",
    "Unable to register node with API server, error getting existing node",
    # pkg/volume has these words inside an unstructured line.
    "Failed to initialize CSINode",
    # pkg/scheduler
    "delete",
    "Error occurred during async preemption",
    "Error scheduling pod; retrying",
    "Error updating pod",
    "Status after running PostFilter plugins for pod",
    "unreserve",
    # pkg/controller/podgc
    "Failed to delete orphaned pod",
    "Failed to delete terminated pod",
    "Failed to delete terminating pod on out-of-service node",
    "Failed to delete unscheduled terminating pod",
    # k8s.io/client-go
    "Certificate request was not signed",
    "Error initially creating lease lock",
    "Error retrieving lease lock",
    "Failed to release lease",
    "Failed to update lease",
    "Failed to watch",
    "Failed while requesting a signed certificate from the control plane",
    "Unable to write event (retry limit exceeded!)",
    # k8s.io/cri-client
    "failed to receive streaming container event",
    # metrics-server, which the gateway plays.
    "Failed to scrape node",
)
# A program may end by its own decision only for these reasons.
EXITS = (
    # A kubelet is restarted until kubeadm has written its configuration.
    "failed to load kubelet config file",
    "leaderelection lost",
    # A program that is restarted may come before its predecessor has ended.
    "address already in use",
    # The etcd of a new machine is restarted until it has been made a member.
    "error validating peerURLs",
)
# A test that breaks a disk or takes a program's descriptors away, expects these as well.
UNDER_FAULTS = ("logged an error: .*(read-only file system|input/output error|too many open files)",)


def _with_cause(causes: Iterable[str]) -> str:
    return rf' (err|error)=".*({"|".join(causes)})'


def _with_message(messages: Iterable[str]) -> str:
    return f'^"({"|".join(map(re.escape, messages))})"'


# The first match decides.
_CAUSES = (
    (_with_cause(DAMAGE), Cause.UNKNOWN),
    (_with_cause([NOT_YET_RELATED, AGGREGATED_ROLE_IS_GONE]), Cause.RACE),  # They are worded as refusals.
    (_with_cause([SERVICE_OF_ANOTHER_SERVER]), Cause.RACE),  # It is worded as an invalid object.
    (_with_cause([ADMIN_NOT_YET_BOUND]), Cause.OUTAGE),
    (_with_cause([MISSING_RULE]), Cause.REFUSAL),  # No mistake in a pod takes a right from the kubelet.
    (_with_message(USERS_MESSAGES), Cause.USER),
    ('^"(No kube-proxy mode specified|The ipvs proxier)', Cause.USER),  # cmd/kube-proxy warns at this level.
    (r'^"([A-Z][a-z]+(?:[A-Z][a-z]+)+|Attach|Exec) failed"', Cause.USER),  # containerd logs each CRI call that fails.
    (_with_cause(USERS_CAUSES), Cause.USER),
    (_with_cause([" is invalid: "]), Cause.UNKNOWN),
    (_with_cause(UNKNOWN_CLIENT), Cause.REFUSAL),
    (_with_cause(TIMEOUTS), Cause.TIMEOUT),
    (_with_cause(OUTAGES), Cause.OUTAGE),
    (f'^"(command failed|discovery failed|Failed to listen and serve)"{_with_cause(EXITS)}', Cause.OUTAGE),
    (_with_cause(RACES), Cause.RACE),
    (_with_message(RETRIED_MESSAGES), Cause.RACE),
)


def cause_of(text: str) -> Cause:
    return next((cause for pattern, cause in _CAUSES if re.search(pattern, text)), Cause.UNKNOWN)
