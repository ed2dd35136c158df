"""Pure: which containers wait with their output for the first client that attaches. containerd has no such wait.

`kubectl run -i` waits until the pod is ready, prints its log, and then attaches. If the attach fails, it prints the log
again. So it has two races with the container:

- Output that comes after the log was read and before the attach is lost.
- If the container writes before the log is read and exits before the attach, kubectl 1.36 prints it twice.

A real BusyBox has usually exited before its pod is reported ready, and then kubectl only prints the log. A stand-in has
to start an interpreter, which takes about as long as kubectl's requests. So its first write blocks until a client has
attached. kubectl then finds an empty log and a running container, however late each of its requests comes.
"""

from kubette.cri import api_pb2

# After this time we assume that no client will come. kubectl gives its request for the log up to five seconds.
WAIT_S = 10.0


def compute_wait_s(config: api_pb2.ContainerConfig, is_stand_in: bool) -> float:
    """Return how long the container's first write may wait, or 0 if it must not."""
    # `kubectl run -i` sets stdinOnce, and it does not come back after a restart.
    expects_client = config.stdin and config.stdin_once and config.metadata.attempt == 0
    return WAIT_S if is_stand_in and expects_client else 0.0
