"""The add-on `ingress`: Traefik, behind a LoadBalancer Service."""

from typing import cast

from kubette.apimachinery import k8s
from kubette.tools.addons import gateway_api, objects
from kubette.tools.addons.addon import Addon, Request
from kubette.tools.addons.site import HostPort, Site

ADDON = Addon(
    name="ingress",
    description="Traefik, an Ingress and Gateway API controller",
    image="docker.io/library/traefik:v3.7.1",
    namespace="kubette-ingress",
    workload="traefik",
)
_DEFAULT_PORTS = {"http": 80, "https": 443}
_GATEWAY_ARGUMENTS = (
    "--providers.kubernetesgateway=true",
    f"--providers.kubernetesgateway.statusaddress.service.namespace={ADDON.namespace}",
    f"--providers.kubernetesgateway.statusaddress.service.name={ADDON.workload}",
)


async def enable(site: Site, request: Request) -> list[str]:
    """Return what to tell the user."""
    manifest = objects.read("ingress", image=request.image or ADDON.image)
    gateway = objects.read("ingress-gateway")
    await objects.check_names_are_free(site.client, manifest + gateway)
    try:
        await gateway_api.ensure(site, request.gateway_api_file, request.timeout_s)
    except gateway_api.UnavailableError as error:
        routes = [
            f"Ingress only: HTTPRoutes need the Gateway API's CRDs, and {error}.",
            f"To add them, run this command again with --gateway-api-file and a copy of {gateway_api.RELEASE.url}",
        ]
    else:
        _turn_gateway_provider_on(manifest)
        manifest += gateway
        routes = [f"HTTPRoutes respond there with parentRefs: [{{name: traefik, namespace: {ADDON.namespace}}}]."]
    await objects.apply(site.client, manifest)
    http = await site.wait_serving(ADDON, 80, request.timeout_s)
    https = site.host_port(ADDON, 443)
    urls = [_url("http", http), _url("https", https)] if https else [_url("http", http)]
    lines = [f"Ingresses respond at {' and '.join(urls)}", *routes]
    if http.error:
        lines.append(f"Port 80 cannot be opened on the host: {http.error}.")
    elif http.host != "localhost":
        lines.append('This add-on does not have port 80 of localhost; "kubette status" shows the ports of the host.')
    return lines


async def disable(site: Site, timeout_s: float) -> None:
    """Remove the add-on. The CRDs stay, because deleting them would delete the user's routes."""
    await site.remove(ADDON, all_objects(site), timeout_s)


def all_objects(site: Site) -> list[k8s.KubeObject]:
    return objects.read("ingress", image=ADDON.image) + objects.read("ingress-gateway")


async def address(site: Site) -> str:
    where = site.host_port(ADDON, 80)
    return _url("http", where) if where else ""


def _turn_gateway_provider_on(manifest: list[k8s.KubeObject]) -> None:
    deployment = cast(k8s.Deployment, next(obj for obj in manifest if obj["kind"] == "Deployment"))
    deployment["spec"]["template"]["spec"]["containers"][0]["args"] += _GATEWAY_ARGUMENTS


def _url(scheme: str, where: HostPort) -> str:
    port = "" if where.port == _DEFAULT_PORTS[scheme] else f":{where.port}"
    return f"{scheme}://{where.host}{port}"
