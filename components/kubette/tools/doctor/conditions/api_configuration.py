"""Pure: the API server's configuration files and their effects: auditing, encryption at rest, OIDC and admission."""

import re
from collections.abc import Iterator
from dataclasses import dataclass

from kubette.tools.doctor import reading, settings
from kubette.tools.doctor.facts import Facts, Machine, Need, Outcome
from kubette.tools.doctor.failures import Failure, classify
from kubette.tools.doctor.finding import CONTROL_PLANES, ERROR, WARNING, Seen, rule
from kubette.tools.doctor.links import Component

_SERVER = "kube-apiserver"
# Each flag that names a configuration file, and how the API server's errors speak of that file.
_WORDS_BY_FLAG = {
    "audit-policy-file": "audit policy",
    "audit-webhook-config-file": "audit webhook",
    "encryption-provider-config": "encryption (provider )?config",
    "admission-control-config-file": "admission (plugin )?config|plugin config",
    "authentication-config": "authentication config",
    "authorization-config": "authorization ?config",
    "authorization-policy-file": "reading policy file",
    "authentication-token-webhook-config-file": "authentication webhook",
    "authorization-webhook-config-file": "webhook authorizer",
}
_OIDC_FAILURE = "oidc authenticator: initializing plugin"


@dataclass(frozen=True, slots=True)
class Refusal:
    """The API server of a machine has ended because of the file that a flag names."""

    machine: Machine
    flag: str
    error: str


def refusals(facts: Facts) -> Iterator[Refusal]:
    for machine in facts.control_planes:
        if not machine.has_ended(_SERVER):
            continue
        error = reading.last_error(machine.log(_SERVER))
        # The file of --authorization-config names files itself, and no flag leads to those.
        if "no such file" in error and "kubeConfigFile" not in error:
            continue  # Other conditions tell a missing file from a missing volume.
        for flag, words in _WORDS_BY_FLAG.items():
            path = machine.flags(_SERVER).get(flag)
            if path and (path in error or re.search(words, error, re.IGNORECASE)):
                yield Refusal(machine, flag, error)


@rule("component-config-invalid", ERROR, "the API server refuses one of its configuration files", refusals)
def invalid(_: Facts, refusal: Refusal) -> Iterator[Seen]:
    path = refusal.machine.flags(_SERVER)[refusal.flag]
    why = f"{_SERVER} exits at each start, because it refuses the file of --{refusal.flag}"
    remedy = f"correct {path}; the next start reads it again"
    yield Seen(refusal.machine.name, refusal.error, why, remedy, about=(Component(_SERVER),))


@rule("audit-without-effect", WARNING, "auditing is set up, but no log is kept", CONTROL_PLANES)
def audit_without_effect(_: Facts, machine: Machine) -> Iterator[Seen]:
    flags = machine.flags(_SERVER)
    has_backend = flags.get("audit-log-path") or flags.get("audit-webhook-config-file")
    remedy = f"correct {machine.file_to_edit(_SERVER, '--audit-')}"
    if flags.get("audit-policy-file") and not has_backend:
        why = "no event is recorded without --audit-log-path or --audit-webhook-config-file"
        yield Seen(machine.name, f"{_SERVER}: --audit-policy-file={flags['audit-policy-file']}", why, remedy)
    elif has_backend and not flags.get("audit-policy-file"):
        what = "No audit policy file provided, no events will be recorded"
        yield Seen(machine.name, what, f"{_SERVER} has no --audit-policy-file", remedy)
    elif _is_lost_with_container(machine, flags.get("audit-log-path", "")):
        why = "no volume is mounted there, so the log stays inside the container and is lost at its next start"
        yield Seen(machine.name, f"{_SERVER}: --audit-log-path={flags['audit-log-path']}", why, remedy)


def _is_lost_with_container(machine: Machine, path: str) -> bool:
    manifest = machine.manifest(_SERVER)
    if manifest is None or manifest.error or not path.startswith("/") or path.startswith("/dev/"):
        return False
    return manifest.pod.volume_at(path) is None


@rule("objects-undecryptable", ERROR, "the API server lacks the key of objects in etcd")
def undecryptable(facts: Facts) -> Iterator[Seen]:
    details = [probe.detail for probe in facts.tried(Need.LIST, Outcome.FAILED)]
    errors = [error for error in (facts.api_error, *details) if error]
    if not errors:
        return  # An old line of the log proves nothing once everything can be listed again.
    for machine in facts.control_planes:
        lines = (*errors, *reversed(machine.log(_SERVER)))
        told = next((line for line in lines if classify(line) is Failure.UNDECRYPTABLE), "")
        if not told:
            continue
        path = machine.flags(_SERVER).get("encryption-provider-config")
        if path:
            why = f"objects in etcd were written with a provider or a key that {path} does not have"
            remedy = f"add the old key, or the provider identity, after the first one in {path}; restart {_SERVER}"
        else:
            why = f"objects in etcd are encrypted, and {_SERVER} has no --encryption-provider-config"
            remedy = f"correct {machine.file_to_edit(_SERVER, '')}"
        yield Seen(machine.name, reading.last_error([told]) or told, why, remedy)


@rule("encryption-without-effect", WARNING, "encryption at rest is set up, but not used", CONTROL_PLANES)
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


@rule("oidc-provider-unreachable", ERROR, "the API server cannot reach an OIDC issuer", CONTROL_PLANES)
def oidc_unreachable(facts: Facts, machine: Machine) -> Iterator[Seen]:
    flags = machine.flags(_SERVER)
    told = [line for line in reading.recent(facts, machine.log(_SERVER)) if _OIDC_FAILURE in line]
    if told and ("oidc-issuer-url" in flags or "authentication-config" in flags):
        path = flags.get("authentication-config") or machine.file_to_edit(_SERVER, "--oidc-")
        why = "the API server cannot read the issuer's discovery document, so it refuses all of its tokens"
        remedy = f"compare the issuer's URL and CA in {path} with ISSUER/.well-known/openid-configuration"
        yield Seen(machine.name, (reading.last_error(told) or told[-1]).removesuffix('"'), why, remedy)
