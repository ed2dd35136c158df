"""The annotations of each program's options agree with the flags that the program parses."""

import types
import typing
from collections.abc import Iterable, Iterator
from typing import Any

import pytest

from kubette.cluster_dns import __main__ as coredns
from kubette.component_base import version
from kubette.component_base.cli import flags, option
from kubette.component_base.cli.command_tree import Command, Place
from kubette.etcdctl import __main__ as etcdctl
from kubette.etcdctl import etcdutl, run
from kubette.etcdctl.options import Options as EtcdctlOptions
from kubette.kubeadm import cli as kubeadm
from kubette.kubeadm.cli.options import Options as KubeadmOptions
from kubette.program_options.etcd import flag_table
from kubette.program_options.kube_apiserver import options
from kubette.program_options.kube_controller_manager import options as controller_manager_options
from kubette.program_options.kube_proxy import config as proxy
from kubette.program_options.kube_scheduler import options as scheduler_options
from kubette.program_options.kubelet import options as kubelet_options


def annotated_types(options_type: type) -> dict[str, set[type]]:
    """Return the classes that each attribute may have: `list` for `list[str]`, both members for a union."""
    found = {}
    for name, hint in typing.get_type_hints(options_type).items():
        members = typing.get_args(hint) if isinstance(hint, types.UnionType) else (hint,)
        found[name] = {typing.get_origin(member) or member for member in members}
    return found


def parsed_types(flag_sets: Iterable[flags.FlagSet]) -> dict[str, set[type]]:
    found: dict[str, set[type]] = {}
    for flag_set in flag_sets:
        for flag in (*flag_set.flags.values(), *flag_set.withheld):
            kind = float if flag.kind in ("duration", "float") else type(flag.default)
            found.setdefault(flag.dest, set()).add(kind)
    return found


def test_a_class_declares_its_flags_and_those_of_its_bases() -> None:
    class Base(flags.Options):
        secure_port: int = option.integer(1)
        names: list[str] = option.strings(["a"])

    class Derived(Base):
        secure_port: int = option.integer(2)
        dry_run: bool = option.boolean(shorthand="n")

    flag_set = option.flag_set(Derived, "program")
    first = flag_set.parse(["-n"])
    assert isinstance(first, Derived)
    assert (first.secure_port, first.names, first.dry_run) == (2, ["a"], True)
    first.names.append("b")
    second = flag_set.parse(["--secure-port=3"])
    assert (second.secure_port, second.names, second.dry_run) == (3, ["a"], False)


def test_a_default_follows_the_release_and_not_the_time_of_import(monkeypatch: pytest.MonkeyPatch) -> None:
    for release, grace_s in (("v1.31.0", 40), ("v1.32.0", 50)):
        monkeypatch.setenv(version.VARIABLE, release)
        assert controller_manager_options.flag_set().parse([]).node_monitor_grace_period == grace_s


@pytest.mark.parametrize(
    ("build", "not_flags"),
    [
        (options.flag_set, set()),
        (controller_manager_options.flag_set, set()),
        (scheduler_options.flag_set, set()),
        (proxy.flag_set, set()),
        (coredns.flag_set, set()),
        (lambda: kubelet_options.flag_set((1, 34)), set()),
        (flag_table.flag_set, {"client_cert_allowed_cn"}),
    ],
)
def test_every_attribute_of_a_server_is_a_flag_of_that_type(build: Any, not_flags: set[str]) -> None:
    """mypy compares most declarations, but it cannot look into `option.added_by`."""
    flag_set = build()
    parsed = parsed_types([flag_set])
    for name, kinds in annotated_types(flag_set.options_type).items():
        if name not in not_flags:
            assert parsed.get(name) == kinds, name


def flag_sets_of(root: Command) -> Iterator[flags.FlagSet]:
    for place in Place(root).walk():
        flag_set = place.flags()
        flag_set.complete()
        yield flag_set


def test_the_options_of_etcdctl_are_the_flags_of_its_commands(monkeypatch: pytest.MonkeyPatch) -> None:
    flag_sets: list[flags.FlagSet] = []

    def collect(root: Command, words: list[str]) -> int:
        flag_sets.extend(flag_sets_of(root))
        return 0

    monkeypatch.setattr(run, "run", collect)
    monkeypatch.setenv("ETCDCTL_API", "3")
    for release in ("3.4.23", "3.5.21", "3.6.5", "3.7.0"):
        monkeypatch.setenv("KUBETTE_ETCD_VERSION", release)
        assert etcdctl.main([]) == 0
        assert etcdutl.main([]) == 0
    assert annotated_types(EtcdctlOptions) == parsed_types(flag_sets)


@pytest.mark.slow
def test_the_options_of_kubeadm_are_the_flags_of_its_commands() -> None:
    annotated = annotated_types(KubeadmOptions)
    for name in ("image_pull_policy", "image_pull_serial", "timeouts", "offered"):  # These are no flags.
        del annotated[name]
    assert annotated == parsed_types(flag_sets_of(kubeadm.ROOT))
