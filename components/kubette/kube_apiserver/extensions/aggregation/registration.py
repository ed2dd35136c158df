"""Registers a local APIService for each group-version of custom resources, and marks all local ones available."""

from kubette.apimachinery import k8s, meta
from kubette.kube_apiserver.bootstrap import objects
from kubette.kube_apiserver.bootstrap.loopback import Loopback
from kubette.kube_apiserver.catalogue.discovery import CUSTOM_GROUP_PRIORITY, CUSTOM_VERSION_PRIORITY
from kubette.kube_apiserver.core import Core
from kubette.kube_apiserver.kinds.apiregistration import conditions
from kubette.kube_apiserver.kinds.apiregistration.conditions import Availability

API_SERVICES = ("apiregistration.k8s.io", "apiservices")
DEFINITIONS = ("apiextensions.k8s.io", "customresourcedefinitions")
MANAGED = "kube-aggregator.kubernetes.io/automanaged"  # "true" on APIServices that are deleted with their last CRD


async def reconcile(core: Core) -> None:
    """Keep an APIService for each version of the stored definitions, which all servers share. Raises ApiError."""
    loopback = Loopback(core)
    present = {meta.name(one): one for one in await core.lister.list(*API_SERVICES)}
    specs = [one["spec"] for one in await core.lister.list(*DEFINITIONS)]
    wanted = {
        f"{version['name']}.{spec['group']}" for spec in specs for version in spec["versions"] if version.get("served")
    }
    for name in sorted(wanted - present.keys()):
        version, _, group = name.partition(".")
        made = objects.api_service(group, version, CUSTOM_GROUP_PRIORITY, CUSTOM_VERSION_PRIORITY)
        made["metadata"]["labels"][MANAGED] = "true"
        await loopback.ensure(*API_SERVICES, made)
    for name, one in present.items():
        if name not in wanted and meta.labels(one).get(MANAGED) == "true":
            await loopback.delete(*API_SERVICES, "", name)
        elif not one["spec"].get("service"):
            await report(core, one, conditions.LOCAL)


async def report(core: Core, api_service: k8s.APIService, found: Availability) -> None:
    """Write the condition if it has changed. Raises ApiError."""
    status = conditions.status_of(api_service, found, core.now())
    if status != api_service.get("status"):
        await Loopback(core).update(*API_SERVICES, {**api_service, "status": status}, "status")
