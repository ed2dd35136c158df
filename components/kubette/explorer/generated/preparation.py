"""Makes a fork of the cluster ready for the walks: the operator runs, and all but the sample's resource exists."""

import contextlib
import json
from collections.abc import Sequence

from kubette.apimachinery import meta
from kubette.apimachinery.objects import Object
from kubette.apimachinery.status import ApiError
from kubette.client import resources
from kubette.cluster.errors import CommandError, ProgramError
from kubette.explorer.decisions.settings import Settings
from kubette.explorer.generated import sample, signs, walk
from kubette.explorer.generated.sample import Sample, Setup, Subject
from kubette.explorer.generated.walk import SampleWorker
from kubette.explorer.running import spawning
from kubette.explorer.running.spawning import NO_WEBHOOKS, Webhooks
from kubette.library.cluster import Cluster
from kubette.library.programs import Started
from kubette.stdx import input_files, look_alikes, polling
from kubette.stdx.printable import printable

DEFINITION_WAIT_S = 30.0  # Some operators install their CRDs when they start.
_DEFINITION = "CustomResourceDefinition"
_SUPPORTING = (
    "namespaces",
    "serviceaccounts",
    "configmaps",
    "roles",
    "rolebindings",
    "clusterroles",
    "clusterrolebindings",
    "storageclasses",
)
_REFERRED_TO = ("secrets", "configmaps", "serviceaccounts", "storageclasses", "priorityclasses")
_POLICY = "kubette-explore"
_IS_OF_WORKLOAD = (
    "has(object.metadata.ownerReferences) && object.metadata.ownerReferences.exists(o, o.apiVersion == 'apps/v1')"
)
_QUICK_PROBES = {
    "readinessProbe": "initialDelaySeconds: 0, periodSeconds: 1",
    "startupProbe": "initialDelaySeconds: 0, periodSeconds: 1, failureThreshold: 3600",
}


def read(path: str) -> Sample:
    try:
        return look_alikes.parse(input_files.read(path), sample.read)
    except OSError as error:
        raise CommandError(f"cannot read the sample {path}: {error.strerror}") from None
    except ValueError as error:
        raise CommandError(f"cannot read the sample {path}: {error}") from None


def prepare(
    cluster: Cluster, given: Sample, spawn: Sequence[str], settings: Settings, webhooks: Webhooks = NO_WEBHOOKS
) -> SampleWorker:
    _apply(cluster, [each for each in given.needs if each["kind"] in (_DEFINITION, "Namespace")])
    for definition in (each for each in given.needs if each["kind"] == _DEFINITION):
        try:
            cluster.wait("customresourcedefinitions", meta.name(definition), "Established")
        except TimeoutError as error:
            raise CommandError(f"cannot use the CRD of the sample: {error}") from None
    for namespace in _namespaces(given):
        with contextlib.suppress(ApiError):  # It exists, or the objects in it will say what is wrong.
            body = json.dumps({"metadata": {"name": namespace}}).encode()
            cluster._api.write("POST", resources.NAMESPACES.path(), body)  # noqa: SLF001
    _hasten_probes(cluster)
    programs = spawning.start(cluster, spawn, webhooks, settings.cluster_network)
    try:
        subject = sample.subject(given.resource, _definition(cluster, given.resource, programs))
    except ValueError as error:
        raise CommandError(f"cannot use the sample: {error}") from None
    _apply(cluster, [each for each in given.needs if each["kind"] != _DEFINITION])
    _remove(cluster, subject, settings.patience)
    return SampleWorker(cluster, programs, subject, settings)


def _hasten_probes(cluster: Cluster) -> None:
    """Let the pods of workloads turn ready without their usual delays, which would take most of each step's time.

    Their templates stay as the operator wrote them, and only those are compared.
    """
    mutations = []
    for probe, fields in _QUICK_PROBES.items():
        container = f"Object.spec.containers{{name: c.name, {probe}: Object.spec.containers.{probe}{{{fields}}}}}"
        containers = f"object.spec.containers.filter(c, has(c.{probe})).map(c, {container})"
        expression = f"Object{{spec: Object.spec{{containers: {containers}}}}}"
        mutations.append({"patchType": "ApplyConfiguration", "applyConfiguration": {"expression": expression}})
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}
    policy = {
        "matchConstraints": {"resourceRules": [rule]},
        "matchConditions": [{"name": "workload", "expression": _IS_OF_WORKLOAD}],
        "failurePolicy": "Ignore",
        "reinvocationPolicy": "Never",
        "mutations": mutations,
    }
    specs = {"mutatingadmissionpolicies": policy, "mutatingadmissionpolicybindings": {"policyName": _POLICY}}
    with contextlib.suppress(ApiError):  # An older release lacks these policies, and only takes longer.
        for resource, spec in specs.items():
            body = json.dumps({"metadata": {"name": _POLICY}, "spec": spec}).encode()
            cluster._api.write("POST", f"/apis/admissionregistration.k8s.io/v1/{resource}", body)  # noqa: SLF001


def setup(cluster: Cluster, given: Sample) -> Setup:
    """Return what a new cluster needs before the sample's resource. Of Secrets, it has only those of the sample."""
    needs = [each for each in given.needs if each["kind"] != _DEFINITION]
    named = {(each["kind"], meta.name(each)) for each in needs}
    objects: list[Object] = [
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}} for name in _namespaces(given)
    ]
    for resource in _SUPPORTING:
        listed = filter(_is_users, cluster.list(resource, namespace=""))
        objects += [sample.as_written(each) for each in listed if (each["kind"], meta.name(each)) not in named]
    ordered = sorted([*objects, *needs], key=lambda each: each["kind"] != "Namespace")
    return Setup([sample.as_written(each) for each in _definitions(cluster)], ordered)


def prerequisites(cluster: Cluster, given: Sample) -> list[Object]:
    """Return the other objects of the sample's file, and the user's objects in the cluster that the resource names."""
    found = {(each["kind"], meta.name(each)): each for each in given.needs}
    text = json.dumps({**given.resource, "metadata": None})
    for resource in _REFERRED_TO:
        for each in filter(_is_users, cluster.list(resource, namespace=meta.namespace(given.resource) or "default")):
            if json.dumps(meta.name(each)) in text:
                found.setdefault((each["kind"], meta.name(each)), sample.as_written(each))
    return list(found.values())


def _is_users(obj: Object) -> bool:
    managers = [entry.get("manager", "") for entry in obj["metadata"].get("managedFields") or ()]
    return any(manager.startswith(("kubectl", "helm")) for manager in managers)


def _namespaces(given: Sample) -> list[str]:
    return sorted({meta.namespace(each) for each in (given.resource, *given.needs)} - {"", "default"})


def _definitions(cluster: Cluster) -> list[Object]:
    return cluster.list(resources.CUSTOMRESOURCEDEFINITIONS.group_resource)


def _apply(cluster: Cluster, objects: list[Object]) -> None:
    if not objects:
        return
    listed = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
    for _ in polling.Attempts(walk.WEBHOOK_WAIT_S):
        try:
            # A big CRD does not fit into the annotation in which kubectl would otherwise keep a copy.
            cluster.kubectl("apply", "--server-side", "--force-conflicts", "--filename=-", stdin=listed)
            return
        except ProgramError as error:
            failure = error.stderr.strip()
            if "failed calling webhook" not in failure:
                break
    raise CommandError(f"cannot create the other objects of the sample: {failure}")


def _definition(cluster: Cluster, resource: Object, programs: Sequence[Started]) -> Object:
    for _ in polling.Attempts(DEFINITION_WAIT_S if programs else 0):
        for definition in _definitions(cluster):
            if sample.is_definition_of(definition, resource) and meta.is_condition_true(definition, "Established"):
                return definition
        if any(program.process.poll() for program in programs):
            break
    message = f"the cluster has no CRD for the {resource['kind']} of {resource['apiVersion']}"
    raise CommandError(
        printable(f"{message}: apply it first, or put it into the sample's file", *_last_errors(programs))
    )


def _last_errors(programs: Sequence[Started]) -> list[str]:
    """Return a line for each program, to append to an error."""
    logs = [(each.command[-1], each.log.read_text(errors="replace")) for each in programs]
    return [f"{command}: {signs.last_error(log)}" for command, log in logs]


def _remove(cluster: Cluster, subject: Subject, patience_s: float) -> None:
    """Delete the sample's resource. The user may have applied it already, but each walk must create it."""
    resource = subject.resource.group_resource
    namespace = subject.namespace or "default"
    try:
        cluster.delete(resource, subject.name, namespace, missing_ok=True, cascade="foreground")
        cluster.wait(resource, subject.name, namespace=namespace, deleted=True, timeout=patience_s)
    except (ApiError, TimeoutError) as error:
        raise CommandError(f"{subject.label} exists already, and cannot be deleted in the fork: {error}") from None
