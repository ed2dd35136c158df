"""Enforces NetworkPolicies on this node: the part that upstream leaves to a network plugin's agent.

It watches policies. Only while there is one does it also watch pods and namespaces, compile the rules of this node's
pods and hand them to the kernel. The rules outlive this process: while it is restarted, or the API server is away, what
was allowed last stays allowed. A node that cannot enforce says so in an event on every policy.

It is the agent of the built-in network only. The pods of another plugin are left to that plugin, which may have none.
"""

import asyncio
import contextlib

from kubette.api.caveats import Reason
from kubette.apimachinery import k8s, meta
from kubette.client import resources
from kubette.client.informer import Handler, Informer
from kubette.client.rest import Client
from kubette.component_base import logs
from kubette.component_base.installation import replacement
from kubette.component_base.node import plugin_marker, pod_announcement
from kubette.kube_proxy.network_policy import Rules, compile_readable, is_isolated, slim_pod
from kubette.kube_proxy.policy_filter import PolicyFilter
from kubette.stdx import ip_family
from kubette.stdx.ip_family import IPV4, Family
from kubette.stdx.tasks import Scope

log = logs.logger(__name__)

NETWORK_POLICIES = resources.NETWORKPOLICIES
_PAUSE_S = 0.05  # Changes within this time are handled in one pass.
_MARKER_POLL_S = 0.5
_RETRY_S = 30.0  # The kernel may have refused the rules, or a firewall manager may have deleted them.


class PolicyAgent:
    """Keeps a node's policy rules up to date."""

    def __init__(self, client: Client, node: str, filters: PolicyFilter | dict[Family, PolicyFilter]) -> None:
        self._client = client
        self._node = node
        self._filters = filters if isinstance(filters, dict) else {IPV4: filters}
        self._policies = Informer(client, NETWORK_POLICIES)
        self._policies.on_change(self._changed)
        self._dirty = asyncio.Event()
        self._built_in: frozenset[str] | None = None  # under a plugin, the addresses whose policies are still ours
        self._refused: dict[str, str] = {}  # by policy, why it has no effect
        self._starting: dict[str, str] = {}  # addresses of pods whose status does not show them yet
        self._waiting: dict[str, asyncio.Event] = {}  # the starting pods that wait until the rules include them

    async def run(self) -> None:
        async with Scope() as scope:
            scope.start(self._policies.run(), "informer networkpolicies")
            await self._policies.wait_synced()
            if not self._policies.list():
                await self._remove()  # an earlier process may have left rules for policies that are gone
            scope.start(self._follow(), "network policies")
            await scope.wait()

    async def _follow(self) -> None:
        while True:
            self._dirty.clear()
            if self._policies.list():
                await self._enforce()
                await self._remove()
            else:
                await self._dirty.wait()

    async def _enforce(self) -> None:
        """Keep the rules current until the last policy is deleted."""
        pods = Informer(self._client, resources.PODS, transform=slim_pod)
        namespaces = Informer(self._client, resources.NAMESPACES)
        pods.add_handler(Handler(self._changed, self._pod_updated, self._changed))
        namespaces.on_change(self._changed)
        async with contextlib.AsyncExitStack() as stack:
            scope = await stack.enter_async_context(Scope())
            for informer in (pods, namespaces):
                scope.start(informer.run(), f"informer {informer.resource.resource}")
            scope.start(self._follow_plugin(), "network plugin")
            # Rules that were written before all pods are known would block allowed traffic.
            await pods.wait_synced()
            await namespaces.wait_synced()
            await stack.enter_async_context(
                pod_announcement.listening(lambda pod, address: self._pod_starts(pods, pod, address))
            )
            while policies := self._policies.list():
                self._dirty.clear()
                known = self._with_addresses(pods.list())
                released = [event for pod, event in self._waiting.items() if pods.get(pod) is not None]
                refused = {}
                for family in self._filters:
                    for policy, reason in await self._write(family, policies, known, namespaces.list()):
                        refused[meta.key(policy)] = (policy, reason)
                await self._report(list(refused.values()))
                for event in released:
                    event.set()
                await asyncio.sleep(_PAUSE_S)
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(_RETRY_S):
                        await self._dirty.wait()

    async def _follow_plugin(self) -> None:
        while True:
            built_in = plugin_marker.read(replacement.DIRECTORY)
            if built_in != self._built_in:
                self._built_in = built_in
                self._dirty.set()
            await asyncio.sleep(_MARKER_POLL_S)

    async def _write(
        self,
        family: Family,
        policies: list[k8s.NetworkPolicy],
        pods: list[k8s.Pod],
        namespaces: list[k8s.Namespace],
    ) -> list[tuple[k8s.NetworkPolicy, str]]:
        """Write one family's rules. Return the policies that have no effect, each with the reason."""
        if self._built_in == frozenset():
            await self._remove()  # All pods are the plugin's, so it does not matter what the kernel could enforce.
            return []
        rules, unreadable = compile_readable(policies, pods, namespaces, self._node, family)
        try:
            await asyncio.to_thread(self._filters[family].apply, _of_built_in_network(rules, self._built_in))
        except OSError as error:
            return [(policy, error.strerror or str(error)) for policy in policies]
        return [(policy, f"cannot read it: {error}") for policy, error in unreadable]

    async def _pod_starts(self, pods: Informer[k8s.Pod], pod: str, address: str) -> None:
        """Note the address that the runtime gave a pod. If a policy isolates it, wait until the rules include it."""
        self._starting[pod] = address
        self._dirty.set()
        found = pods.get(pod)
        if found is not None and not is_isolated(found, self._policies.list()):
            return
        event = self._waiting.setdefault(pod, asyncio.Event())
        try:
            await event.wait()
        finally:
            self._waiting.pop(pod, None)

    def _with_addresses(self, pods: list[k8s.Pod]) -> list[k8s.Pod]:
        """Return the pods, completed with the addresses that only the runtime knows so far."""
        starting = {key: address for key, address in self._starting.items() if key in self._waiting}
        found = []
        for pod in pods:
            key = meta.key(pod)
            # A restarted pod has a new address, which its status does not show yet.
            announced: list[k8s.PodIP] = [{"ip": ip} for ip in ip_family.listed(self._starting.get(key, ""))]
            if announced and announced[0] not in pod["status"]["podIPs"]:
                starting[key] = self._starting[key]
                pod = {**pod, "status": {**pod["status"], "podIPs": announced}}
            found.append(pod)
        self._starting = starting
        return found

    def _changed(self, _: k8s.KubeObject) -> None:
        self._dirty.set()

    def _pod_updated(self, old: k8s.Pod, new: k8s.Pod) -> None:
        """Request a new pass if the update matters to policies. Most updates of a pod do not."""
        if old["spec"] != new["spec"] or old["status"] != new["status"] or meta.labels(old) != meta.labels(new):
            self._dirty.set()

    async def _remove(self) -> None:
        for each in self._filters.values():
            with contextlib.suppress(OSError):  # A kernel that refuses rules has none to remove.
                await asyncio.to_thread(each.remove)

    async def _report(self, refused: list[tuple[k8s.NetworkPolicy, str]]) -> None:
        """Record a caveat on each policy that has no effect, so that nobody relies on it."""
        before = self._refused
        self._refused = {meta.key(policy): reason for policy, reason in refused}
        new = [(policy, reason) for policy, reason in refused if before.get(meta.key(policy)) != reason]
        if not new:
            return
        from kubette.client.events import CaveatRecorder

        recorder = CaveatRecorder(self._client, "kube-proxy", self._node)
        for policy, reason in new:
            log.error("Failed to enforce network policy", err=reason, policy=meta.key(policy))
            about = {"apiVersion": NETWORK_POLICIES.api_version, "kind": NETWORK_POLICIES.kind, **policy}
            recorder.caveat(about, Reason.NETWORK_POLICY, f"{self._node} does not enforce this policy: {reason}")
        await recorder.flush()


def _of_built_in_network(rules: Rules, addresses: frozenset[str] | None) -> Rules:
    if addresses is None:
        return rules
    ingress = {address: allowed for address, allowed in rules.ingress.items() if address in addresses}
    egress = {address: allowed for address, allowed in rules.egress.items() if address in addresses}
    return Rules(ingress, egress)
