"""Serves kube-proxy's own /healthz and /livez (upstream: pkg/proxy/healthcheck/proxy_health.go)."""

import json
from collections.abc import Sequence
from typing import Any

from aiohttp import web

from kubette.apimachinery import timestamps
from kubette.component_base.monitoring import metrics
from kubette.kube_proxy.proxier import Proxier
from kubette.stdx.clock import Clock
from kubette.stdx.ip_family import Family


def application(
    proxier: Proxier, families: Sequence[Family], timeout_s: float, clock: Clock, registry: metrics.Registry
) -> web.Application:
    """Return the server. Both paths fail once a change has waited for `timeout_s`."""
    responses = {
        each: registry.counter(
            f"kubeproxy_proxy_{each}_total", f"Responses of /{each}, by their status code.", ("code",)
        )
        for each in ("healthz", "livez")
    }

    def respond(name: str, is_node_eligible: bool | None) -> web.Response:
        is_healthy = proxier.healthy(timeout_s)
        has_passed = is_healthy and is_node_eligible is not False
        now = timestamps.format_time(clock.wall())
        updated = timestamps.format_time(clock.wall() - proxier.age_of_rules_s())

        # As upstream, only a failing check has the time of the last sync at the top.
        body: dict[str, Any] = {"lastUpdated": now if has_passed else updated, "currentTime": now}
        if is_node_eligible is not None:
            body["nodeEligible"] = is_node_eligible
        body["healthy"] = is_healthy
        # One sync writes the rules of all families, so they always agree.
        body["status"] = {family.name: {"lastUpdated": updated, "healthy": is_healthy} for family in families}

        code = 200 if has_passed else 503
        responses[name].inc(str(code))
        headers = {"X-Content-Type-Options": "nosniff"}
        return web.Response(status=code, text=json.dumps(body), content_type="application/json", headers=headers)

    async def healthz(_: web.Request) -> web.Response:
        return respond("healthz", proxier.node_eligible())

    async def livez(_: web.Request) -> web.Response:
        return respond("livez", None)  # A node that is being removed is no reason to restart kube-proxy.

    app = web.Application()
    app.router.add_get("/healthz", healthz)
    app.router.add_get("/livez", livez)
    return app
