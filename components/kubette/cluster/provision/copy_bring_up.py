"""The phases of `kubette up` for a copy of another cluster."""

import asyncio
import datetime

from kubette.api import hollow_nodes
from kubette.api.copies import protocol
from kubette.apimachinery import meta
from kubette.client import resources, rest
from kubette.cluster.access import journal
from kubette.cluster.errors import PhaseError
from kubette.cluster.provision import copy_files, hard_way, kubeadm_config, readiness, tree_writer
from kubette.component_base.installation import shipped_files
from kubette.kubeadm import cluster_api
from kubette.machines import client, layout, spec
from kubette.stdx.clock import SYSTEM_CLOCK

_HOLLOW = "hollow-nodes"
_STALL_S = 60.0  # the longest wait for one more node


def write_machine(cluster_dir: layout.Layout, cluster: spec.Cluster, report: protocol.Report) -> None:
    """Write the certificates and units of a new copy."""
    from kubette.cluster.provision import hard_way_certificates

    pairs = hard_way_certificates.issue(
        cluster, datetime.datetime.fromtimestamp(SYSTEM_CLOCK.host_wall(), datetime.UTC)
    )
    units = hard_way.unit_texts()
    units[copy_files.HOLLOW_UNIT] = (shipped_files.UNITS / "copy" / copy_files.HOLLOW_UNIT).read_text()
    tree = copy_files.tree(cluster, report, pairs, units, kubeadm_config.audit_policy())
    tree_writer.write(cluster_dir.machine_root(cluster.control_planes[0].name), tree)


class CopyBringUp(hard_way.HardWay):
    """Boots a copy, whose disk the importer and `write_machine` have filled. Nothing is added to its objects."""

    def start_control_plane(self) -> None:
        self._write_kubeconfig()
        self._wait_api()
        with client.Control(self._cluster_dir) as control:
            control.call("ReloadGateway")

    def start_nodes(self, joins: bool) -> None:
        machine = self.cluster.control_planes[0]
        with self._progress.phase("Waiting for the nodes' heartbeats"):
            try:
                names = asyncio.run(self._reachable_nodes())
            except rest.FAILURES as error:
                raise PhaseError("kube-apiserver", f"cannot list the nodes: {error}", []) from error
            since = dict.fromkeys(names, self._started[machine.name])
            if silent := readiness.wait_heartbeats(self._kubeconfig(), since, _STALL_S, self._processes):
                tail = journal.tail(self._cluster_dir.machine_root(machine.name), _HOLLOW)
                raise PhaseError(_HOLLOW, f"{len(silent)} nodes have sent no heartbeat, such as {silent[0]}", tail)
        if not self.cluster.joined:
            self._remember(joined=(machine.name,))

    def wait_restarted(self, machine: spec.Machine) -> None:
        self._start_machines([machine])
        self._wait_api()
        self.start_nodes(joins=False)

    async def _reachable_nodes(self) -> list[str]:
        """Return the nodes that neither the original nor the user has lost."""
        async with cluster_api.connect(self._kubeconfig()) as api:
            nodes, _ = await api.list_all(resources.NODES)
        names = []
        for node in nodes:
            is_silent = (meta.condition(node, "Ready") or {}).get("status") == "Unknown"
            state = meta.annotations(node).get(hollow_nodes.STATE_ANNOTATION)
            if not is_silent and state != hollow_nodes.UNREACHABLE:
                names.append(meta.name(node))
        return names
