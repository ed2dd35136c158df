"""Pure: the checksums of the two state files, so that our kubelet and upstream's can read each other's.

Upstream hashes its Go structure as the library go-spew prints it, with the names of its fields and types.
"""

from collections.abc import Callable, Iterable
from typing import Any

from kubette.apimachinery.objects import Object
from kubette.stdx import fnv

_AMOUNTS = {
    "total": "TotalMemSize",
    "systemReserved": "SystemReserved",
    "allocatable": "Allocatable",
    "reserved": "Reserved",
    "free": "Free",
}


def of(state: Object) -> int:
    entries = state.get("entries") or {}
    if "machineState" in state:
        kind = "Memory"
        nodes = {int(node): found for node, found in state["machineState"].items()}
        pods = _map(entries, lambda containers: _map(containers, lambda blocks: _list(map(_block, blocks))))
        fields = f"MachineState:(state.NUMANodeMap){_map(nodes, _node)} Entries:(state.ContainerMemoryAssignments)"
    else:
        kind = "CPU"
        pods = _map(entries, lambda containers: _map(containers, str))
        fields = f"DefaultCPUSet:(string){state['defaultCpuSet']} Entries:(map[string]map[string]string)"
    body = f"PolicyName:(string){state['policyName']} {fields}{pods} Checksum:(checksum.Checksum)0"
    return fnv.hash32(f"(*state.{kind}ManagerCheckpoint){{{body}}}".encode())


def _list(items: Iterable[object]) -> str:
    return f"[{' '.join(map(str, items))}]"


def _map(items: dict[Any, Any], show: Callable[[Any], str]) -> str:
    return "map" + _list(f"{key}:{show(items[key])}" for key in sorted(items))


def _node(node: Object) -> str:
    return (
        f"<*>{{NumberOfAssignments:(int){node['numberOfAssignments']} "
        f"MemoryMap:(map[v1.ResourceName]*state.MemoryTable){_map(node['memoryMap'], _table)} "
        f"Cells:([]int){_list(node['cells'])}}}"
    )


def _table(table: Object) -> str:
    return "<*>{" + " ".join(f"{field}:(uint64){table[key]}" for key, field in _AMOUNTS.items()) + "}"


def _block(block: Object) -> str:
    return (
        f"{{NUMAAffinity:([]int){_list(block['numaAffinity'])} Type:(v1.ResourceName){block['type']} "
        f"Size:(uint64){block['size']}}}"
    )
