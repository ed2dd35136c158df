"""A DNS server that is put together from Python objects, without a Corefile."""

import random
from collections.abc import Mapping

from kubette.cluster_dns import chain, query_log
from kubette.cluster_dns.cache import Cache
from kubette.cluster_dns.dispatcher import Dispatcher, Service
from kubette.cluster_dns.forwarder import Forwarder
from kubette.cluster_dns.hosts import Hosts
from kubette.cluster_dns.plugins import basic, forward, kubernetes, loop
from kubette.cluster_dns.query_metrics import QueryMetrics
from kubette.cluster_dns.zone import Zone

__all__ = ["Forwarder", "Resolver"]


class Resolver(Dispatcher):
    """Serves kubeadm's plugins for the root zone. `stubs` are the forwarders of other server blocks, by zone."""

    def __init__(
        self,
        zone: Zone,
        forwarder: Forwarder | None,
        ttl_s: int,
        metrics: QueryMetrics,
        rng: random.Random,
        stubs: Mapping[str, Forwarder] | None = None,
        hosts: Hosts | None = None,
        is_logged: bool = False,
        *,
        cache: Cache | None = None,
        is_balanced: bool = True,
    ) -> None:
        self._loop = loop.Detector("", rng)
        self.loop_name = self._loop.name
        rules = (query_log.Rule(),) if is_logged else ()

        def service(forwarder: Forwarder | None, cache: Cache | None, *sources: chain.Plugin) -> Service:
            plugins = [basic.load_balancing(rng)] if is_balanced else []
            # Any object with `ask` can stand for a forwarder.
            cache = cache or getattr(forwarder, "cache", None)
            plugins += [basic.caching(cache)] if cache else []
            plugins += sources
            plugins += [forward.forwarding(forwarder)] if forwarder else []
            return Service(chain.link(plugins), metrics, rules, logs_errors=True, forwards=forwarder is not None)

        stubs = stubs or {}
        services = {name: service(stub, None) for name, stub in stubs.items()}
        sources = [basic.listing(hosts)] if hosts else []
        sources += [kubernetes.Plugin(zone, ttl_s), self._loop]
        services[""] = service(forwarder or stubs.get(""), cache, *sources)
        super().__init__(services)

    @property
    def loop_seen(self) -> int:
        return self._loop.seen

    def loop_probe(self) -> bytes:
        """Return the query that the server sends to itself once, to detect a forwarding loop."""
        return self._loop.probe()
