"""Gives every node its pod CIDRs and takes them back when it is deleted."""

from kubette.apimachinery import k8s, meta
from kubette.client import events, resources
from kubette.client.controller import DONE, Result
from kubette.client.informer import Handler
from kubette.client.rest import FAILURES, PatchType
from kubette.kube_controller_manager import objects, startup
from kubette.kube_controller_manager.context import Context, QueueController
from kubette.kube_controller_manager.node_ipam import plan
from kubette.program_options.kube_controller_manager.options import Options


class NodeIPAMController(QueueController):
    def __init__(self, context: Context) -> None:
        options = context.options
        self._client = context.client_of("node-controller")
        self._recorder = context.recorder("cidrAllocator", self._client)
        try:
            self._sets = plan.cidr_sets(options.cluster_cidr, options.service_cluster_ip_range, _mask_sizes(options))
        except plan.CIDRError as error:
            raise startup.failure(error) from None
        self._nodes = context.informer(resources.NODES)
        self._given: dict[str, list[str]] = {}  # by node name; decided, though perhaps not in the cache yet
        # One worker: subnets are handed out one after the other.
        self._controller = context.controller("node_ipam", self.reconcile, (self._nodes,), workers=1)
        self._nodes.add_handler(Handler(self._note, lambda _, new: self._note(new), self._deleted))

    async def run(self) -> None:
        await self._nodes.wait_synced()
        for node in self._nodes.list():
            if problem := plan.foreign_cidr(self._sets, meta.name(node), plan.pod_cidrs(objects.spec(node))):
                raise startup.failure(problem)
        await super().run()

    def _note(self, node: k8s.Node) -> None:
        """Mark a node's subnets as taken, or queue the node if it has none.

        The queue starts only after the first list, so all existing subnets are marked before any is allocated.
        """
        cidrs = plan.pod_cidrs(objects.spec(node))
        if cidrs:
            if self._given.get(meta.name(node)) != cidrs:
                self._given[meta.name(node)] = cidrs
                plan.occupy_all(self._sets, cidrs)
        elif not meta.is_being_deleted(node):
            self._controller.enqueue(node)

    def _deleted(self, node: k8s.Node) -> None:
        plan.release_all(self._sets, self._given.pop(meta.name(node), []))

    async def reconcile(self, name: str) -> Result:
        node = self._nodes.get(name)
        if node is None or plan.pod_cidrs(objects.spec(node)):
            return DONE
        is_first_attempt = name not in self._given
        cidrs = self._given.get(name) or plan.allocate_all(self._sets)
        if cidrs is None:
            message = f"Node {name} status is now: CIDRNotAvailable"
            self._recorder.event(
                {"kind": "Node", "name": name, "uid": name}, events.NORMAL, "CIDRNotAvailable", message
            )
            raise plan.CIDRError(
                "CIDR allocation failed; there are no remaining CIDRs left to allocate in the accepted range"
            )
        self._given[name] = cidrs
        try:
            await self._client.patch(
                resources.NODES, "", name, {"spec": {"podCIDR": cidrs[0], "podCIDRs": cidrs}}, PatchType.STRATEGIC
            )
        except FAILURES as error:
            # Only a refusal is known to have had no effect; otherwise the same subnets are tried again.
            # The node keeps what an earlier attempt has given it, or what the cache has shown meanwhile.
            if error.definite and is_first_attempt and self._given.get(name) == cidrs:
                plan.release_all(self._sets, self._given.pop(name))
            raise
        return DONE


def _mask_conflict(options: Options) -> str:
    """Return why upstream refuses these flags together, or an empty string."""
    versions = [network.version for network in plan.parse_ranges(options.cluster_cidr)]
    if options.node_cidr_mask_size and len(versions) > 1:
        return "usage of --node-cidr-mask-size is not allowed with dual-stack clusters"
    if options.node_cidr_mask_size and (options.node_cidr_mask_size_ipv4 or options.node_cidr_mask_size_ipv6):
        return (
            "usage of --node-cidr-mask-size-ipv4 and --node-cidr-mask-size-ipv6 is not allowed if "
            "--node-cidr-mask-size is set. For dual-stack clusters please unset it and use IPFamily specific flags"
        )
    if options.node_cidr_mask_size_ipv4 and versions == [6]:
        return "usage of --node-cidr-mask-size-ipv4 is not allowed for a single-stack IPv6 cluster"
    if options.node_cidr_mask_size_ipv6 and versions == [4]:
        return "usage of --node-cidr-mask-size-ipv6 is not allowed for a single-stack IPv4 cluster"
    return ""


def _mask_sizes(options: Options) -> dict[int, int]:
    if conflict := _mask_conflict(options):
        raise plan.CIDRError(conflict)
    sizes = dict(plan.DEFAULT_MASK_SIZES)
    if options.node_cidr_mask_size:
        sizes = dict.fromkeys(sizes, options.node_cidr_mask_size)
    if options.node_cidr_mask_size_ipv4:
        sizes[4] = options.node_cidr_mask_size_ipv4
    if options.node_cidr_mask_size_ipv6:
        sizes[6] = options.node_cidr_mask_size_ipv6
    return sizes
