"""Calls extenders, the HTTP servers that filter, score, preempt or bind after the plugins (extender/v1)."""

import contextlib
from collections.abc import AsyncIterator, Mapping, Sequence
from typing import Any

import orjson

from kubette.api import pod_containers
from kubette.apimachinery import k8s, meta
from kubette.apimachinery.objects import Object
from kubette.apimachinery.status import ApiError
from kubette.client.kubeconfig import ClientConfig
from kubette.client.rest import Client
from kubette.client.transport import TransportError
from kubette.kube_scheduler.framework import MAX_SCORE, Rejection, SchedulingError
from kubette.kube_scheduler.node_info import NodeInfo
from kubette.kube_scheduler.preemption import Candidate
from kubette.stdx.mappings import get_in

TIMEOUT_S = 5.0
_SCORE_MAX = 10
_TLS_FIELDS = {
    **{f"{part}{form}": f"{part}_{form.lower()}" for part in ("ca", "cert", "key") for form in ("File", "Data")},
    "serverName": "tls_server_name",
    "insecure": "insecure_skip_tls_verify",
}


class Extender:
    """A client of one extender. Each verb raises SchedulingError if it fails."""

    def __init__(self, config: Object, client: Client) -> None:
        self._config = config
        self._client = client
        self.name = str(config["urlPrefix"])
        self.is_ignorable = bool(config.get("ignorable"))
        self._managed = {one["name"] for one in config.get("managedResources", ())}
        self._knows_nodes = config.get("nodeCacheCapable")

    def is_asked(self, pod: k8s.Pod, verb: str) -> bool:
        containers = pod_containers.without_ephemeral(pod["spec"])
        named = (
            name
            for one in containers
            for side in ("requests", "limits")
            for name in get_in(one, "resources", side) or ()
        )
        return bool(self._config.get(verb)) and (not self._managed or not self._managed.isdisjoint(named))

    async def filter(self, pod: k8s.Pod, nodes: Sequence[NodeInfo]) -> dict[str, Rejection]:
        async with self._asking("filterVerb", self._about(pod, nodes)) as answer:
            result = _struct(answer)
            if self._knows_nodes and "nodenames" in result:
                kept = set(result["nodenames"])
            else:
                kept = {meta.name(node) for node in _struct(result.get("nodes", {})).get("items", ())}
            refused = {node.name: Rejection((), False, self.name) for node in nodes if node.name not in kept}
            for field, is_resolvable in (("failednodes", True), ("failedandunresolvablenodes", False)):
                refused |= {
                    name: Rejection((str(why),), is_resolvable, self.name)
                    for name, why in result.get(field, {}).items()
                    if name in refused
                }
            return refused

    async def prioritize(self, pod: k8s.Pod, nodes: Sequence[NodeInfo]) -> list[int]:
        """Return the weighted scores on the plugins' scale, in the order of `nodes`."""
        async with self._asking("prioritizeVerb", self._about(pod, nodes)) as answer:
            scores = {one["host"]: int(one.get("score", 0)) for one in map(_struct, answer or ())}
            return [scores.get(node.name, 0) * self._config["weight"] * MAX_SCORE // _SCORE_MAX for node in nodes]

    async def preempt(
        self, pod: k8s.Pod, candidates: Sequence[Candidate], nodes: Sequence[NodeInfo]
    ) -> list[Candidate]:
        """Return the candidates that it agrees to, with the victims that it wants."""
        offered = {}
        for one in candidates:
            victim_pods = [{"UID": meta.uid(victim)} if self._knows_nodes else victim for victim in one.victims]
            offered[one.node] = {"Pods": victim_pods, "NumPDBViolations": one.violations}
        pods = {}
        for node in nodes:
            if node.name in offered:
                pods[node.name] = {meta.uid(one): one for one in node.pods.values()}
        async with self._asking(
            "preemptVerb", {"Pod": pod, "NodeNameToMetaVictims" if self._knows_nodes else "NodeNameToVictims": offered}
        ) as answer:
            agreed = {
                node: _struct(victims) for node, victims in _struct(answer).get("nodenametometavictims", {}).items()
            }
            kept = []
            for node, victims in agreed.items():
                if victims.get("pods"):
                    evicted = tuple(pods[node][_struct(victim)["uid"]] for victim in victims["pods"])
                    kept.append(Candidate(node, evicted, int(victims.get("numpdbviolations", 0))))
            return kept

    async def bind(self, pod: k8s.Pod, node: str) -> None:
        async with self._asking(
            "bindVerb",
            {"PodName": meta.name(pod), "PodNamespace": meta.namespace(pod), "PodUID": meta.uid(pod), "Node": node},
        ) as answer:
            _struct(answer or {})

    def _about(self, pod: k8s.Pod, nodes: Sequence[NodeInfo]) -> dict[str, object]:
        if self._knows_nodes:
            return {"Pod": pod, "Nodes": None, "NodeNames": [node.name for node in nodes]}
        return {"Pod": pod, "Nodes": {"metadata": {}, "items": [node.node for node in nodes]}, "NodeNames": None}

    @contextlib.asynccontextmanager
    async def _asking(self, verb: str, arguments: Mapping[str, object]) -> AsyncIterator[Any]:
        """Yield the response. If the block cannot read it, that is raised as the extender's error."""
        action = self._config[verb]
        failed = f"failed {action} with extender at URL {self._client.config.server}/{action}"
        try:
            yield orjson.loads(await self._client.request_bytes("POST", f"/{action}", body=arguments))
        except ApiError as error:
            raise SchedulingError(f"{failed}, code {error.code}") from error
        except TransportError as error:
            raise SchedulingError(str(error)) from error
        except (AttributeError, KeyError, TypeError, ValueError) as error:
            raise SchedulingError(f"{failed}, cannot read its answer: {type(error).__name__}: {error}") from error


def _struct(value: Any) -> Object:
    """Lower-case a result's field names, since Go reads them in any case. Raises the SchedulingError that it holds."""
    fields = {name.lower(): inner for name, inner in value.items() if inner is not None}
    if fields.get("error"):
        raise SchedulingError(str(fields["error"]))
    return fields


@contextlib.asynccontextmanager
async def connected(configs: Sequence[Object]) -> AsyncIterator[list[Extender]]:
    """Yield the extenders with their clients. Ignorable ones come last."""
    async with contextlib.AsyncExitStack() as stack:
        extenders = []
        for config in configs:
            tls = {_TLS_FIELDS[name]: value for name, value in config.get("tlsConfig", {}).items()}
            if config.get("enableHTTPS") and not (tls.get("ca_file") or tls.get("ca_data")):
                tls["insecure_skip_tls_verify"] = True  # as upstream
            client = Client(
                ClientConfig(config["urlPrefix"].rstrip("/"), **tls),
                "kube-scheduler",
                timeout_s=config.get("httpTimeout") or TIMEOUT_S,
            )
            extenders.append(Extender(config, await stack.enter_async_context(client)))
        yield sorted(extenders, key=lambda one: one.is_ignorable)
