"""Pure: checks the components' settings. A remedy names the file from which the process gets the setting."""

import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from kubette.stdx import go_booleans
from kubette.tools.audit import settings
from kubette.tools.audit.check import Look, Shortfall
from kubette.tools.audit.facts import API_SERVER, ETCD, KUBELET, Facts, Machine, Process

_STRONG_CIPHER = re.compile(r"TLS_(ECDHE_(ECDSA|RSA)_WITH_)?(AES_\d+_GCM_SHA\d+|CHACHA20_POLY1305(_SHA256)?)")
_ENCRYPTING = ("aescbc", "kms", "secretbox")


@dataclass(frozen=True, slots=True)
class Wish:
    """Describes the requirement for one flag.

    `holds` gets the flag's value, which is empty if unset. `mended` returns a good value, or "" to remove the flag.
    """

    flag: str
    holds: Callable[[str], bool]
    mended: Callable[[str], str]


def _items(value: str) -> list[str]:
    return [item.strip() for item in value.split(",") if item.strip()]


def switch(flag: str, wanted: bool, *, default: bool) -> Wish:
    return Wish(
        flag, lambda value: go_booleans.of_flag(value or None, default) == wanted, lambda _: str(wanted).lower()
    )


def given(flag: str, example: str = "FILE") -> Wish:
    return Wish(flag, bool, lambda _: example)


def absent(flag: str) -> Wish:
    return Wish(flag, lambda value: not value, lambda _: "")


def at_least(flag: str, least: int, *, default: int = 0) -> Wish:
    return Wish(
        flag,
        lambda value: (int(value) if value.isdecimal() else -1 if value else default) >= least,
        lambda _: str(least),
    )


def matching(flag: str, pattern: str, good: str) -> Wish:
    return Wish(flag, lambda value: bool(re.fullmatch(pattern, value)), lambda _: good)


def with_item(flag: str, item: str) -> Wish:
    return Wish(flag, lambda value: item in _items(value), lambda value: ",".join([*_items(value), item]))


def without_item(flag: str, item: str, *, default: str = "", instead: str = "") -> Wish:
    return Wish(
        flag,
        lambda value: item not in _items(value or default),
        lambda value: ",".join(one for one in _items(value) if one != item) or instead,
    )


def strong_ciphers() -> Wish:
    """Require cipher suites with forward secrecy and authenticated encryption."""
    good = "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256"
    return Wish(
        "tls-cipher-suites",
        lambda value: bool(value) and all(map(_STRONG_CIPHER.fullmatch, _items(value))),
        lambda _: good,
    )


def told(component: str, *wishes: Wish, judgement: str = "", unset: str = "", kubeadm: str = "") -> Look:
    """Build a check of a component's flags. `judgement` excuses any value, `unset` excuses a missing flag, and
    `kubeadm` excuses a flag that is missing because kubeadm does not set it.
    """

    def look(facts: Facts) -> Iterator[Shortfall | None]:
        for machine, process in facts.running(component):
            for wish in wishes:
                value = process.settings.get(wish.flag, "")
                left_open = f"this is kubeadm's default: {kubeadm}" if kubeadm and facts.style == "kubeadm" else unset
                excuse = judgement or ("" if value else left_open)
                yield None if wish.holds(value) else _shortfall(machine, process, wish.flag, wish.mended(value), excuse)

    return look


def _shortfall(machine: Machine, process: Process, flag: str, good: str, excuse: str) -> Shortfall:
    value = process.settings.get(flag, "")
    if flag == "authorization-mode" and (file := process.settings.get("authorization-config")):
        remedy = f"list the authorizers {good} in {file}, and restart {process.component}"
        return Shortfall(machine.name, f"the authorizers are {value or 'not set'}", remedy, excuse)
    if flag == "anonymous-auth" and process.component == API_SERVER and value and flag not in process.flags:
        file = process.settings.get("authentication-config")
        if file:
            remedy = f"set anonymous.enabled to {good} in {file}, and restart {process.component}"
            return Shortfall(machine.name, f"anonymous.enabled is {value}", remedy, excuse)
    field = settings.FIELDS.get(process.component, {}).get(flag) if process.config_file else None
    if field and not (process.component == KUBELET and flag in process.flags):
        name = field
        change = f"set {field} to {good}" if good else f"remove {field}"
        place = process.config_file if process.started_by else ""
    else:
        name = f"--{flag}"
        change = f"set --{flag}={good}" if good else f"remove --{flag}"
        place = _file_of_flags(process)
    if not place:
        remedy = f"{change} in the ConfigMap or DaemonSet {process.component} of kube-system, and restart its pods"
    elif process.is_static_pod:
        remedy = f"{change} in {place}"
    else:
        remedy = f"{change} in {place}; systemctl daemon-reload; systemctl restart {process.component}"
    return Shortfall(machine.name, f"{name} is {value or 'not set'}", remedy, excuse)


def _file_of_flags(process: Process) -> str:
    if any(path.endswith("/10-kubeadm.conf") for path in process.started_by):
        return "/var/lib/kubelet/kubeadm-flags.env or /etc/default/kubelet"
    return process.started_by[0] if process.started_by else ""


def secrets_are_encrypted(facts: Facts) -> Iterator[Shortfall | None]:
    for machine, process in facts.running(API_SERVER):
        if file := process.settings.get("encryption-provider-config"):
            remedy = (
                f"make one of {', '.join(_ENCRYPTING)} the first provider for secrets in {file}, then write "
                "every Secret again"
            )
            seen = f"Secrets are written by the provider {machine.secrets_provider or 'identity'}"
            yield (
                None
                if machine.secrets_provider in _ENCRYPTING
                else Shortfall(machine.name, seen, remedy, "the choice of a provider is yours")
            )


def etcd_has_its_own_authority(facts: Facts) -> Iterator[Shortfall | None]:
    of_the_api = {one for machine in facts.machines for one in machine.authorities.get(API_SERVER, ())}
    for machine, process in facts.running(ETCD):
        if not process.settings.get("trusted-ca-file"):
            yield _shortfall(machine, process, "trusted-ca-file", "FILE", "")
        elif of_the_api.intersection(machine.authorities.get(ETCD, ())):
            seen = "etcd trusts the CA of the API's clients, so every kubelet's certificate gives access to it"
            yield Shortfall(
                machine.name,
                seen,
                "issue the certificates of etcd and its clients from a CA that signs nothing else",
            )
        else:
            yield None
