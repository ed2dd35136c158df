"""Limits of containers, where the machine has cgroups with controllers (`crictl info` says which).

Accounting does not depend on them (`stats`).
"""

from kubette.cri import api_pb2
from kubette.stdx import control_groups


def group(parent: str, container_id: str) -> str:
    """Return a container's cgroup, which is inside its pod's and has the name that containerd gives it."""
    return f"{control_groups.path_of(parent or 'kubepods.slice')}/cri-containerd-{container_id}.scope"


def limits(resources: api_pb2.LinuxContainerResources, has_stand_ins: bool) -> control_groups.Limits:
    """Return the limits that containerd and runc write for a container's resources."""
    memory = max(resources.memory_limit_in_bytes, 0)
    # CRI counts memory and swap together. Without a value, limited memory gets no swap.
    swap = max(resources.memory_swap_limit_in_bytes - memory, 0)
    return control_groups.Limits(
        cpu_quota_us=max(resources.cpu_quota, 0),
        cpu_period_us=resources.cpu_period or control_groups.CPU_PERIOD_US,
        cpu_shares=max(resources.cpu_shares, 0),
        memory_bytes=max(memory, control_groups.STAND_IN_BYTES_MIN) if memory and has_stand_ins else memory,
        swap_bytes=swap,
        cpus=resources.cpuset_cpus,
        memory_nodes=resources.cpuset_mems,
        unified=dict(resources.unified),
    )
