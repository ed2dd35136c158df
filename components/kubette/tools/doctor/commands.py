"""Pure: names the objects of findings, and builds the commands with which a user looks at them."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from kubette.api import caveats
from kubette.apimachinery import k8s, meta
from kubette.apimachinery.objects import Object
from kubette.stdx import shell_quoting
from kubette.tools.doctor.facts import Facts


@dataclass(frozen=True, slots=True)
class Ref:
    """An object of the API. Its text is for reading only, because it is not quoted."""

    kind: str
    name: str
    namespace: str = ""

    def __str__(self) -> str:
        return " ".join([f"{self.kind}/{self.name}", *in_namespace(self.namespace)])

    def describe(self) -> str:
        return shell_quoting.command("kubectl describe", f"{self.kind}/{self.name}", flags=in_namespace(self.namespace))


def ref(kind: str, obj: k8s.KubeObject | Object) -> Ref:
    return Ref(kind, meta.name(obj), meta.namespace(obj))


def subject(event: k8s.Event) -> Ref:
    about = event.get("involvedObject") or {}
    return Ref(about.get("kind", "").lower(), about.get("name", ""), about.get("namespace", ""))


def several(kind: str, objects: Sequence[k8s.KubeObject]) -> str:
    return str(Ref(kind, ", ".join(map(meta.name, objects)), meta.namespace(objects[0])))


def listed(names: Iterable[str]) -> str:
    """Return the first few names, and the number of the others."""
    return caveats.abridged(filter(None, names))


def in_namespace(namespace: str) -> list[str]:
    """Return kubectl's flag for a namespace, or nothing for `default`."""
    return [] if namespace in ("", "default") else ["-n", namespace]


def journal(unit: str) -> str:
    return shell_quoting.command("journalctl", flags=["-u", unit, "-n", "20"])


def look_at(facts: Facts, component: str) -> str:
    is_static = any(machine.manifest(component) for machine in facts.machines)
    return shell_quoting.command("crictl ps -a", flags=["--name", component]) if is_static else journal(component)


def certificate(path: str) -> str:
    flags = ["-subject", "-issuer", "-dates", "-ext", "subjectAltName,extendedKeyUsage", "-in", path]
    return shell_quoting.command("openssl x509 -noout", flags=flags)
