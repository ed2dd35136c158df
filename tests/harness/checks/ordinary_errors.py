"""The error lines that upstream's programs write too. `log_check.py` lets them pass."""

import re

# Every loop of upstream's logs an error while a peer is down, starting, cut off or overloaded.
OUTAGES = (
    "connection refused",
    "connection reset by peer",
    "connection timed out",
    "broken pipe",
    "no route to host",
    "network is unreachable",
    "use of closed network connection",
    r"\bEOF\b",
    "i/o timeout",
    "context deadline exceeded",
    "context canceled",
    "code = (Unavailable|DeadlineExceeded|Canceled)",
    "etcdserver: ",
    "connection (error: |is closing|is draining)",
    "error reading from server",
    "keepalive ping failed",
    "RST_STREAM",
    "without sending trailers",
    "exit status -(9|15)",  # The machine is going down.
    "[Tt]oo many requests",
    "the server is currently unable to handle the request",
    "Timeout: ",
    "storage is \\(re\\)initializing",
    "apiserver is shutting down",
    "etcd was restored from a backup",
    "no space left on device",
)
# The same holds for a cache that is behind, and for an API server that does not know its clients' rights yet.
RACES = ("the object has been modified", r'\\" not found', "already exists", "is forbidden", "Unauthorized")
# Upstream logs these as errors, for a mistake of the user or for a race that the next attempt wins. The cause may be
# anything. The comments say where the source of Kubernetes 1.36 has them.
MESSAGES = (
    # pkg/kubelet
    "Authorization error",
    "Container runtime network not ready",
    "Container runtime sanity check failed",
    "Could not process manifest file",
    "CreatePodSandbox for pod failed",
    "Error syncing pod, skipping",
    "Error updating node status, will retry",
    "Eviction manager: failed to get summary stats",
    "Failed to create legacy symbolic link",
    "Failed to ensure lease exists, will retry",
    "Failed to execute PostStartHook",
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
    "PreStop hook failed",
    "Skipping pod synchronization",
    "Unable to authenticate the request due to an error",
    "Unable to register node with API server",
    "Unable to register node with API server, error getting existing node",
    # pkg/volume and pkg/kubelet/pluginmanager have these words inside unstructured lines.
    "Failed to initialize CSINode",
    "RegisterPlugin error",
    "UnmountDevice failed",
    "UnmountVolume.TearDown failed",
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
    # k8s.io/apimachinery logs this for a controller's failed sync, and for the repair of a Service's allocation.
    "Unhandled Error",
    # k8s.io/apiserver
    "Unable to authenticate the request",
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
    "PullImage from image service failed",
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

_ORDINARY = re.compile(
    "|".join(
        [
            rf' (err|error)=".*({"|".join(OUTAGES + RACES)})',
            *(f'^"{re.escape(message)}"' for message in MESSAGES),
            r'^"([A-Z][a-z]+(?:[A-Z][a-z]+)+|Attach|Exec) failed"',  # containerd logs each CRI call that fails.
            *(f'^"(command failed|discovery failed|Failed to listen and serve)" err=".*{reason}' for reason in EXITS),
        ]
    )
)


def has(text: str) -> bool:
    return bool(_ORDINARY.search(text))
