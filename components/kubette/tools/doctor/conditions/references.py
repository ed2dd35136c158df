"""Pure: finds objects that name another object which does not exist. The API server accepts those in silence."""

from collections.abc import Iterator, Sequence

from kubette.apimachinery import k8s, meta
from kubette.apimachinery.objects import Object
from kubette.client import resources
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import pod_states, reading
from kubette.tools.doctor.commands import ref
from kubette.tools.doctor.facts import Facts
from kubette.tools.doctor.finding import Seen
from kubette.tools.doctor.parts import OBJECTS

_YOUNG_S = 5.0  # The objects of one file are created one after the other.
_BUILT_IN = [each for each in vars(resources).values() if isinstance(each, resources.Resource)]
_BUILT_IN_LABEL = "kubernetes.io/bootstrapping"
_GROUPS = {each.group for each in _BUILT_IN}


def absence(facts: Facts, kind: str, namespace: str, name: str) -> str | None:
    """Say that an object is missing, and which one may have been meant. Return None if it exists."""
    resource = f"{kind.lower()}es" if kind.endswith("s") else f"{kind.lower()}s"
    objects = facts.listed(resource)
    names = [meta.name(each) for each in objects if meta.namespace(each) == namespace]
    if name in names or not facts.knows(resource):
        return None
    if other := next((meta.namespace(each) for each in objects if meta.name(each) == name), None):
        return f"the {kind} {name} is in the namespace {other}, and not in {namespace}"
    return f"the {kind} {name} does not exist{reading.near(name, names)}"


def _settled(facts: Facts, obj: k8s.KubeObject | Object) -> bool:
    return reading.age_s(obj, facts.now) > _YOUNG_S and not meta.is_being_deleted(obj)


def _ingresses(facts: Facts) -> list[k8s.Ingress]:
    return [each for each in facts.all(resources.INGRESSES) if _settled(facts, each)]


@OBJECTS.warning("ingress-unserved", "no controller serves an Ingress", _ingresses)
def _ingress_unserved(facts: Facts, ingress: k8s.Ingress) -> Iterator[Seen]:
    classes = [meta.name(each) for each in facts.all(resources.INGRESSCLASSES)]
    wanted = ingress["spec"].get("ingressClassName") or meta.annotations(ingress).get("kubernetes.io/ingress.class")
    where = str(ref("ingress", ingress))
    if wanted in classes or get_in(ingress, "status", "loadBalancer", "ingress"):
        return
    if classes:
        why = f"its class {wanted} does not exist" if wanted else "it names no class"
        yield Seen(where, "it has no address", why, f"set its ingressClassName to {' or '.join(classes)}")
    else:
        remedy = "install an ingress controller; see kubette addon enable --help"
        yield Seen(where, "it has no address; the cluster has no IngressClass", remedy=remedy, is_note=True)


def _backend_fault(facts: Facts, namespace: str, backend: k8s.IngressServiceBackend) -> str | None:
    service = facts.find(resources.SERVICES, f"{namespace}/{backend['name']}")
    if service is None:
        return absence(facts, "Service", namespace, backend["name"])
    wanted = get_in(backend, "port", "number") or get_in(backend, "port", "name")
    ports = service["spec"].get("ports") or ()
    if not ports or any(wanted in (port["port"], port.get("name")) for port in ports):
        return None
    offered = ", ".join(str(port["port"]) for port in ports)
    return f"the Service {backend['name']} has no port {wanted}, but only {offered}"


@OBJECTS.warning("ingress-broken", "an Ingress names a missing Service, port or Secret", _ingresses)
def _ingress_broken(facts: Facts, ingress: k8s.Ingress) -> Iterator[Seen]:
    where = ref("ingress", ingress)
    namespace = meta.namespace(ingress)
    backends = [get_in(ingress, "spec", "defaultBackend", "service")]
    for entry in ingress["spec"].get("rules") or ():
        backends += [get_in(path, "backend", "service") for path in get_in(entry, "http", "paths") or ()]
    for backend in filter(None, backends):
        if why := _backend_fault(facts, namespace, backend):
            yield Seen(str(where), "one of its backends gets no requests", why, where.describe())
    for name in filter(None, (each.get("secretName") for each in ingress["spec"].get("tls") or ())):
        if why := absence(facts, "Secret", namespace, name):
            yield Seen(str(where), "it cannot be served with its own certificate", why, where.describe())


@OBJECTS.note("binding-dangling", "a binding names a missing role or service account")
def _binding_dangling(facts: Facts) -> Iterator[Seen]:
    for kind in ("rolebinding", "clusterrolebinding"):
        for binding in facts.listed(f"{kind}s"):
            # The built-in bindings name the accounts of controllers that may never run.
            if _BUILT_IN_LABEL in meta.labels(binding) or not _settled(facts, binding):
                continue
            namespace = meta.namespace(binding)
            role = binding["roleRef"]
            faults = [absence(facts, role["kind"], namespace if role["kind"] == "Role" else "", role["name"])]
            subjects = binding.get("subjects") or ()
            accounts = [each for each in subjects if each["kind"] == "ServiceAccount"]
            absent = [absence(facts, one["kind"], one.get("namespace") or namespace, one["name"]) for one in accounts]
            if len(accounts) == len(subjects) and all(absent):  # Several subjects may serve several installations.
                faults += absent
            where = ref(kind, binding)
            for why in filter(None, faults):
                yield Seen(str(where), why, "a binding grants nothing through a wrong name", where.describe())


def _misspelt(groups: Sequence[str], resource: str) -> str | None:
    """Say what was probably meant by a rule that names no resource of its built-in groups."""
    name = resource.partition("/")[0]
    meant = [each for each in _BUILT_IN if name.lower() in (each.resource, each.kind.lower())]
    is_foreign = any(group not in ("v1", "core", *_GROUPS) and "/" not in group for group in groups)
    if not meant or is_foreign or any(each.resource == name and each.group in groups for each in meant):
        return None
    right = meant[0]
    return f'its rule for "{name}" grants nothing, because that is "{right.resource}" in the group "{right.group}"'


@OBJECTS.note("role-rule-void", "a role misspells a resource or its API group")
def _rule_void(facts: Facts) -> Iterator[Seen]:
    for kind in ("role", "clusterrole"):
        for role in facts.listed(f"{kind}s"):
            for each in () if _BUILT_IN_LABEL in meta.labels(role) else role.get("rules") or ():
                faults = (_misspelt(each.get("apiGroups") or (), resource) for resource in each.get("resources") or ())
                if why := next(filter(None, faults), None):
                    yield Seen(str(ref(kind, role)), why, remedy="correct the rule's resources or apiGroups")


@OBJECTS.warning("sub-path-missing", "a subPath names no key of its ConfigMap or Secret", pod_states.containers)
def _sub_path_missing(facts: Facts, pod: k8s.Pod, status: k8s.ContainerStatus) -> Iterator[Seen]:
    volumes = {volume["name"]: volume for volume in pod["spec"].get("volumes") or ()}
    for mount in pod_states.container_of(pod, status).get("volumeMounts") or ():
        name = mount.get("subPath", "").partition("/")[0]
        files = _files(facts, meta.namespace(pod), volumes.get(mount["name"], {})) if name.strip(".") else []
        if files and name not in files:
            why = f"its volume {mount['name']} has no file {name}{reading.near(name, files)}"
            what = f"it gets an empty directory at {mount['mountPath']}"
            yield Seen(pod_states.where(pod), what, why, f"make the subPath one of these: {', '.join(files)}")


def _files(facts: Facts, namespace: str, volume: k8s.Volume) -> list[str]:
    """Return the top entries of a volume that comes from a ConfigMap or a Secret."""
    if items := get_in(volume, "configMap", "items") or get_in(volume, "secret", "items"):
        return [item["path"].partition("/")[0] for item in items]
    if config_map := facts.find(resources.CONFIGMAPS, f"{namespace}/{get_in(volume, 'configMap', 'name')}"):
        return [*config_map.get("data", ()), *config_map.get("binaryData", ())]
    secret = facts.find(resources.SECRETS, f"{namespace}/{get_in(volume, 'secret', 'secretName')}")
    return list(secret.get("data", ())) if secret else []
