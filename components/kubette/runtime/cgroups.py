"""Limits of containers, where the machine has control groups with controllers (`crictl info` says which).

Accounting does not depend on them (`stats`).
"""

from kubette.cri import api_pb2
from kubette.stdx import control_groups

# A stand-in is a Python, however little the program needs that it plays.
STAND_IN_BYTES_MIN = 48 << 20


def group(parent: str, container_id: str) -> str:
    """Inside its pod's, under the name that containerd gives it."""
    return f"{control_groups.path_of(parent or 'kubepods.slice')}/cri-containerd-{container_id}.scope"


def limits(resources: api_pb2.LinuxContainerResources, has_stand_ins: bool) -> control_groups.Limits:
    memory = max(resources.memory_limit_in_bytes, 0)
    return control_groups.Limits(
        cpu_quota_us=max(resources.cpu_quota, 0),
        cpu_period_us=resources.cpu_period or control_groups.CPU_PERIOD_US,
        cpu_weight=resources.cpu_shares and min(max(resources.cpu_shares * 100 // 1024, 1), 10_000),
        memory_bytes=max(memory, STAND_IN_BYTES_MIN) if memory and has_stand_ins else memory,
    )
