"""Pure: the API server's configuration files and their effects: auditing and encryption at rest."""

import re
from collections.abc import Iterator

from kubette.tools.doctor import parts, reading, settings
from kubette.tools.doctor.facts import Facts, Machine, Need
from kubette.tools.doctor.failures import Failure, classify
from kubette.tools.doctor.finding import CONTROL_PLANES, Seen
from kubette.tools.doctor.parts import FILES

_SERVER = "kube-apiserver"
# An error may speak of the file of such a flag only by its topic.
_TOPIC = re.compile(r"(audit|encryption|admission|authentication|authorization)-(?=.*(config|policy))")


@FILES.error("component-config-invalid", "the API server refuses one of its configuration files", CONTROL_PLANES)
def invalid(_: Facts, machine: Machine) -> Iterator[Seen]:
    error = reading.last_error(machine.log(_SERVER)) if machine.has_ended(_SERVER) else ""
    # The file of --authorization-config names files itself, and no flag leads to those.
    if "no such file" in error and "kubeConfigFile" not in error:
        return  # Other conditions tell a missing file from a missing volume.
    for flag, path in machine.flags(_SERVER).items():
        topic = _TOPIC.match(flag)
        if topic and path and (path in error or re.search(rf"(?i){topic[1]}.{{0,12}}{topic[2]}", error)):
            why = f"{_SERVER} exits at each start, because it refuses the file of --{flag}"
            remedy = f"correct {path}; the next start reads it again"
            yield Seen(machine.name, error, why, remedy, explains=parts.spoilt_by(_SERVER))


@FILES.warning("audit-without-effect", "auditing is set up, but no log is kept", CONTROL_PLANES)
def audit_without_effect(_: Facts, machine: Machine) -> Iterator[Seen]:
    flags = machine.flags(_SERVER)
    path = flags.get("audit-log-path", "")
    pod = manifest.pod if (manifest := machine.manifest(_SERVER)) and not manifest.error else None
    has_backend = path or flags.get("audit-webhook-config-file")
    remedy = f"correct {machine.file_to_edit(_SERVER, '--audit-')}"
    if flags.get("audit-policy-file") and not has_backend:
        why = "no event is recorded without --audit-log-path or --audit-webhook-config-file"
        yield Seen(machine.name, f"{_SERVER}: --audit-policy-file={flags['audit-policy-file']}", why, remedy)
    elif has_backend and not flags.get("audit-policy-file"):
        what = "No audit policy file provided, no events will be recorded"
        yield Seen(machine.name, what, f"{_SERVER} has no --audit-policy-file", remedy)
    elif path.startswith("/") and not path.startswith("/dev/") and pod and pod.volume_at(path) is None:
        why = "no volume is mounted there, so the log stays inside the container and is lost at its next start"
        yield Seen(machine.name, f"{_SERVER}: --audit-log-path={path}", why, remedy)


@FILES.error("objects-undecryptable", "an API server lacks the key of objects in etcd", CONTROL_PLANES)
def undecryptable(facts: Facts, machine: Machine) -> Iterator[Seen]:
    errors = [probe.detail for probe in facts.failed(Need.LIST, machine.name)]
    errors += reversed(reading.recent(facts, machine.log(_SERVER))) if facts.objects is None else ()
    path = machine.flags(_SERVER).get("encryption-provider-config")
    # Any server may have given a response through the endpoint. It counts for those that cannot have done better.
    if not path or len(set(map(settings.encryption, facts.control_planes))) == 1:
        errors += [facts.api_error, *(probe.detail for probe in facts.failed(Need.LIST))]
    told = next((error for error in errors if classify(error) is Failure.UNDECRYPTABLE), "")
    if not told or _SERVER not in machine.commands:
        return
    why = f"objects in etcd are encrypted, and {_SERVER} has no --encryption-provider-config"
    remedy = f"correct {machine.file_to_edit(_SERVER, '')}"
    if path:
        why = f"objects in etcd were written with a provider or a key that {path} does not have"
        remedy = f"add the old key, or the provider identity, after the first one in {path}; restart {_SERVER}"
    yield Seen(machine.name, reading.last_error([told]) or told, why, remedy, explains=parts.spoilt_by(_SERVER))


@FILES.warning("encryption-without-effect", "encryption at rest is set up, but not used", CONTROL_PLANES)
def identity_first(_: Facts, machine: Machine) -> Iterator[Seen]:
    path = machine.flags(_SERVER).get("encryption-provider-config", "")
    for entry in settings.mappings_in(settings.in_file(machine, path).get("resources")):
        providers = settings.mappings_in(entry.get("providers"))
        if len(providers) < 2 or "identity" not in providers[0] or not isinstance(entry.get("resources"), list):
            continue
        names = ", ".join(map(str, entry["resources"]))
        why = "the first provider writes, and identity does not encrypt"
        remedy = f"to encrypt, put identity last in {path}, restart {_SERVER}, and write the objects again"
        yield Seen(machine.name, f"{names} are stored in the clear", why, remedy)
