"""Every command of every program, with the flags of its own table and a command line that is right."""

import importlib
import os
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from unittest import mock

from kubette.cli import __main__ as kubette
from kubette.component_base import run, version
from kubette.component_base.cli.command_tree import Place
from kubette.component_base.cli.flags import FlagSet
from kubette.component_base.installation import programs
from kubette.component_base.node import init_client
from kubette.etcdctl import run as etcdctl_run
from kubette.etcdctl.v2 import command_line as v2_command_line
from kubette.etcdctl.v2 import program as etcdctl_v2
from kubette.kubeadm import cli as kubeadm
from kubette.program_options.etcd import flag_table
from kubette.program_options.kubelet import options as kubelet_options
from kubette.runtime.crictl import program as crictl
from kubette.runtime.crictl.command_line import Parser
from kubette.runtime.ctr import program as ctr

MAINS = {**programs.PROGRAMS, "kubette": "kubette.cli.__main__:main"}
INIT_SOCKET = f"/servers/init/{os.path.basename(init_client.SOCKET_PATH)}"
TOKEN = "abcdef.0123456789abcdef"

_SERVING = "--bind-address=127.0.0.1 --tls-cert-file=good.crt --tls-private-key-file=good.key"
API_SERVER = (
    f"{_SERVING} --advertise-address=192.0.2.1 --client-ca-file=ca.crt --service-account-key-file=good.key "
    "--service-account-signing-key-file=good.key --service-account-issuer=https://issuer.test "
    "--service-cluster-ip-range=10.96.0.0/16 --etcd-servers=http://127.0.0.1:2379"
)
# The servers beside which these run are listed in sandbox.py.
SERVERS = {
    "etcd": "--data-dir=data",
    "kube-apiserver": f"{API_SERVER} --audit-policy-file=audit.yaml --audit-log-path=audit.log",
    "kube-controller-manager": f"{_SERVING} --kubeconfig=good.conf --leader-elect=false --allocate-node-cidrs "
    "--cluster-cidr=10.244.0.0/16",
    "kube-scheduler": f"{_SERVING} --kubeconfig=good.conf --leader-elect=false",
    "kubelet": "--kubeconfig=good.conf --node-ip=127.0.0.1 --tls-cert-file=good.crt --tls-private-key-file=good.key "
    "--container-runtime-endpoint=unix:///servers/containerd.sock --fail-swap-on=false",
    "hollow-nodes": "--kubeconfig=good.conf",
    "kube-proxy": "--kubeconfig=good.conf --conntrack-max-per-core=0",
    "coredns": "",
    "containerd": f"--init-socket={INIT_SOCKET}",
}
# A flag of a group has an effect only together with these.
_GROUPS = {
    "oidc-": "--oidc-issuer-url=https://127.0.0.1:1 --oidc-client-id=a",
    "audit-webhook-": "--audit-webhook-config-file=good.conf",
    "authentication-token-webhook-": "--authentication-token-webhook-config-file=good.conf",
    "authorization-webhook-": "--authorization-mode=Webhook --authorization-webhook-config-file=good.conf",
    "requestheader-": "--requestheader-client-ca-file=ca.crt",
    "leader-elect-": "--leader-elect=true",
}
_KUBEADM = {
    "init": "--dry-run --apiserver-advertise-address=192.0.2.1 --ignore-preflight-errors=all",
    "join": f"127.0.0.1:6443 --token={TOKEN} --discovery-token-unsafe-skip-ca-verification "
    "--ignore-preflight-errors=all",
    "kubeconfig user": "--client-name=a",
    "init phase kubeconfig all": "--apiserver-advertise-address=192.0.2.1",
    "reset": "--force",
    "token delete": "abcdef",
    "upgrade apply": f"{version.git_version()} --yes",
}
_ETCDCTL = {
    "snapshot restore": "snapshot.db",
    "snapshot status": "snapshot.db",
    "get": "a",
    "del": "a",
    "watch": "a",
    "hashkv": "snapshot.db",
    "member add": "a --peer-urls=http://127.0.0.1:1",
    "make-mirror": "127.0.0.1:2379 --prefix=a --dest-prefix=b",
    "user add": "a:b",
}
_KUBETTE = {
    "addon": "enable registry",
    "at": "1 get pods",
    "audit": "cis",
    "chaos": "link cp1 --delay=1s",
    "config": "schema",
    "lab": "list",
    "logs": "controlplane",
    "machine": "add",
    "ssh": "controlplane",
    "swap": "kubelet --back",
    "trace": "pod/a",
    "why": "pod/a",
}


@dataclass(frozen=True)
class Flag:
    """A flag. `parse` raises `error` for a value that the program refuses at once."""

    name: str
    kind: str
    parse: Callable[[str], object]
    error: type[Exception] = ValueError
    is_read: bool = True  # Upstream's other flags are only parsed.

    @property
    def companions(self) -> list[str]:
        return next((words.split() for prefix, words in _GROUPS.items() if self.name.startswith(prefix)), [])


@dataclass(frozen=True)
class Command:
    """A command. Its `flags` go between `path` and `rest`, and `rest` has the other words that it needs."""

    program: str
    path: Sequence[str]
    rest: Sequence[str]
    flags: Sequence[Flag]
    environment: Mapping[str, str] = field(default_factory=dict)


def main_of(program: str) -> Callable[[Sequence[str]], int]:
    module, _, function = MAINS[program].partition(":")
    main: Callable[[Sequence[str]], int] = getattr(importlib.import_module(module), function)
    return main


def _flags(flag_set: FlagSet, without: Iterable[str] = ()) -> list[Flag]:
    declared = set(flag_set.flags)
    flag_set.complete()
    own = [flag for name, flag in flag_set.flags.items() if name not in set(without)]
    return [Flag(flag.name, flag.kind, flag.parse, is_read=flag.name in declared) for flag in own]


def _server(program: str) -> Iterator[Command]:
    if program == "etcd":
        flag_set = flag_table.flag_set()
    elif program == "kubelet":
        flag_set = kubelet_options.flag_set(version.major_minor())
    else:
        # These programs build their tables in `main`, beside settings for their own process.
        with mock.patch.multiple(run, run=mock.DEFAULT, collect_seldom=mock.DEFAULT) as fakes:
            with mock.patch.object(os, "sched_setscheduler"):
                main_of(program)([])
            flag_set = fakes["run"].call_args.args[0]
    yield Command(program, (), SERVERS[program].split(), _flags(flag_set))


def _cobra(program: str) -> Iterator[Command]:
    with mock.patch.object(etcdctl_run, "run", return_value=0) as fake:
        main_of(program)([])
    root = Place(fake.call_args.args[0])
    everywhere = root.flags().flags
    for place in root.walk():
        command = place.command
        names = place.name.split()[1:]
        if command.run is not None:
            arguments = " ".join("1" for _ in re.findall("<[^>]*>", re.sub(r"\[.*]", "", command.use)))
            rest = _ETCDCTL.get(" ".join(names), arguments).split() + [f"--{name}=data" for name in command.required]
            tries_all = " ".join(names) in ("get", "endpoint health", "snapshot save", "hashkv")
            yield Command(program, names, rest, _flags(place.flags(), () if tries_all else everywhere))


def _v2_flags(flags: Iterable[v2_command_line.Flag]) -> list[Flag]:
    return [Flag(flag.spellings[0], flag.kind, flag.parse, v2_command_line.UsageError) for flag in flags]


def _etcdctl_v2(commands: Sequence[v2_command_line.Command], path: Sequence[str]) -> Iterator[Command]:
    for command in commands:
        names = [*path, command.name]
        if command.action is not None:
            arguments = ["1"] * command.args_usage.count("<")
            yield Command("etcdctl", names, arguments, _v2_flags(command.flags), {"ETCDCTL_API": "2"})
        yield from _etcdctl_v2(command.commands, names)


def _etcdctl(program: str) -> Iterator[Command]:
    yield from _cobra(program)
    yield Command(program, (), ["ls"], _v2_flags(etcdctl_v2.FLAGS), {"ETCDCTL_API": "2"})
    yield from _etcdctl_v2(etcdctl_v2.COMMANDS, ())


def _kubeadm(program: str) -> Iterator[Command]:
    tried: set[tuple[str, str]] = set()
    root = Place(kubeadm.ROOT)
    everywhere = [flag.name for flag in _flags(root.flags())]
    for place in root.walk():
        if place.command.run is None:
            continue
        names = place.name.split()[1:]
        # A command's phases share its flags.
        flags = _flags(place.flags(), () if names == ["version"] else everywhere)
        flags = [flag for flag in flags if (names[0], flag.name) not in tried]
        if flags or len(names) < 3:
            tried.update((names[0], flag.name) for flag in flags)
            yield Command(program, names, _KUBEADM.get(" ".join(names), "").split(), flags)


def _crictl(program: str) -> Iterator[Command]:
    environment = {"CONTAINER_RUNTIME_ENDPOINT": "unix:///servers/containerd.sock"}
    everywhere = Parser(crictl.GlobalOptions, crictl._GLOBAL_FLAGS)
    yield Command(program, (), ["ps"], _flags(everywhere._flag_set), environment)
    for name, (arguments, _) in crictl.DESCRIPTIONS.items():
        rest = ["pod.json" if "config" in word.lower() else "a" for word in re.sub(r"\[.*]", "", arguments).split()]
        yield Command(program, [name], rest, _flags(crictl._parser(name)._flag_set), environment)


def _ctr(program: str) -> Iterator[Command]:
    environment = {"CONTAINERD_ADDRESS": "/servers/containerd.sock", "CONTAINERD_NAMESPACE": "k8s.io"}
    yield Command(program, (), ["version"], _flags(Parser(ctr.Options, ctr._GLOBAL_FLAGS)._flag_set), environment)
    for name, command in ctr._COMMANDS.items():
        yield Command(program, name.split(), ["a"], _flags(Parser(ctr.Options, command.flags)._flag_set), environment)


def _kubette(program: str) -> Iterator[Command]:
    for name in kubette.COMMANDS:
        flag_set = importlib.import_module(f"kubette.cli.{name.replace('-', '_')}").flags()
        yield Command(program, [name], _KUBETTE.get(name, "").split(), _flags(flag_set))


_FINDERS: dict[str, Callable[[str], Iterator[Command]]] = {
    **dict.fromkeys(SERVERS, _server),
    "etcdctl": _etcdctl,
    "etcdutl": _cobra,
    "kubeadm": _kubeadm,
    "crictl": _crictl,
    "ctr": _ctr,
    "kubette": _kubette,
}
PROGRAMS = tuple(_FINDERS)


def of(program: str) -> list[Command]:
    return list(_FINDERS[program](program))
