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
# Upstream logs these, or the same failure in other words, for a mistake of the user or for a race that the next
# attempt wins. The cause may be anything.
MESSAGES = (
    # The kubelet.
    "Authorization error",
    "Certificate request was not signed",
    "Container runtime events are not available, listing instead",
    "Container runtime sanity check failed",
    "Could not process manifest file",
    "Error syncing pod, skipping",
    "Error updating node status, will retry",
    "Eviction manager: failed to get statistics",
    "Failed to clean up orphaned pod volumes dir",
    "Failed to create legacy symbolic link",
    "Failed to execute PostStartHook",
    "Failed to get node when trying to set owner ref to the node lease",
    "Failed to initialize CSINode",
    "Failed to list the runtime's pods",
    "Failed to register plugin",
    "Failed to remove from the runtime",
    "Failed to remove image",
    "Failed to request the node's client certificate, will retry",
    "Failed to rotate log for container",
    "Failed to unpublish volume",
    "Failed to unstage volume",
    "Failed to update lease",
    "Pod sandbox could not be created",
    "PreStop hook failed",
    "PullImage from image service failed",
    "Unable to authenticate the request due to an error",
    "Unable to register node with API server",
    # The control plane.
    "Error retrieving or updating lease lock",
    "Error scheduling pod; retrying",
    "Failed to garbage collect pod",
    "Failed to preempt pod",
    "Failed to release lock",
    "Failed to release resource claim",
    "Failed to update pod condition",
    "Found a wrong allocation",
    "Reconcile failed",
    "This member has been removed from the cluster",
    "Unable to authenticate the request",
    "Unable to write event",
    "Unable to write event (retry limit exceeded!)",
    "Failed to sync the kubernetes service",
    # The gateway plays metrics-server and a cloud's load balancers.
    "Failed to open host port, trying again until it is free",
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
            *(f'^"command failed" err=".*{reason}' for reason in EXITS),
        ]
    )
)


def has(text: str) -> bool:
    return bool(_ORDINARY.search(text))
