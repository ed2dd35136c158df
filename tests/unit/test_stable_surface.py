"""Compares what docs/upgrading.md promises with a committed list. `--rewrite` adds to the list, and never removes.

Remove a line by hand only if users gain from that, and put the upgrade step into the changelog.
"""

import dataclasses
import importlib
import inspect
import re
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

import kubette
from harness.documents import github_action
from kubette.cli.__main__ import COMMANDS
from kubette.cli.kind import __main__ as kind
from kubette.cluster import config_file
from kubette.component_base.cli.command_tree import HELP, Place
from kubette.component_base.cli.flags import FlagSet
from kubette.component_base.installation import programs, shipped_files
from kubette.kube_scheduler import framework, node_info, own_plugins
from kubette.machines import layout
from kubette.machines.host import cluster_contents
from kubette.runtime.image import image_catalogue, image_commands
from kubette.stdx import package
from kubette.testing import plugin
from kubette.testing.clusters import Clusters

pytestmark = pytest.mark.slow

LIST = Path(__file__).with_name("stable_surface.txt")
VARIABLES = ("CLUSTER", "ETCD_MIRROR", "FAIL_ON_CAVEATS", "HOME", "KUBERNETES_MIRROR", "OFFLINE", "TRACEBACK")


def command(name: str, flags: FlagSet) -> Iterator[str]:
    yield name
    for flag in flags.flags.values():
        yield f"{name} --{flag.name}"
        if flag.shorthand:
            yield f"{name} -{flag.shorthand}"


def verbs(name: str, description: str) -> Iterator[str]:
    """Yield the fixed words in usage lines, such as `kubette config check FILE | schema`."""
    for usage in re.findall(rf"(?:: |^ +)(?:kubette )?{name} (.*?)(?:\. |  | \(|$)", description, re.MULTILINE):
        words = re.split(r"[ |]+", re.sub(r"\[.*?\]", "", usage))
        yield from (f"kubette {name} takes {word}" for word in words if re.fullmatch(r"[a-z][a-z-]*", word))


def commands() -> Iterator[str]:
    for name in COMMANDS:
        flags = importlib.import_module(f"kubette.cli.{name.replace('-', '_')}").flags()
        yield from command(f"kubette {name}", flags)
        yield from verbs(name, flags.description)
    for place in Place(kind.ROOT).walk():
        if place.command is not HELP:
            yield from command(place.name, place.flags())


def parameters(name: str, function: Callable[..., object]) -> Iterator[str]:
    """Yield a line for each way to pass a parameter, so that moving it or making it required is a removal."""
    given = [one for one in inspect.signature(function).parameters.values() if one.name != "self"]
    for position, one in enumerate(given, 1):
        stars = {one.VAR_POSITIONAL: "*", one.VAR_KEYWORD: "**"}.get(one.kind, "")
        yield f"{name}({stars}{one.name})"
        if one.kind in (one.POSITIONAL_ONLY, one.POSITIONAL_OR_KEYWORD):
            yield f"{name}({one.name}) is argument {position}"
        if one.default is not one.empty:
            yield f"{name}({one.name}) is optional"


def members(name: str, public: type) -> Iterator[str]:
    """Yield a function with its parameters, or a class with the public members that kubette has given it."""
    yield name
    if inspect.isfunction(public):
        yield from parameters(name, public)
        return
    if issubclass(public, Exception):
        return  # The reference shows none of their members.
    if dataclasses.is_dataclass(public):
        yield from (f"{name}.{field.name}" for field in dataclasses.fields(public) if not field.name.startswith("_"))
    for owner in public.__mro__:
        if not owner.__module__.startswith("kubette."):
            continue
        for member, value in vars(owner).items():
            if member.startswith("_") and member != "__call__":
                continue
            yield f"{name}.{member}"
            if inspect.isroutine(value) and callable(getattr(public, member)):
                yield from parameters(f"{name}.{member}", getattr(public, member))


def python_names() -> Iterator[str]:
    for name in kubette.__all__:
        yield from members(f"python kubette.{name}", getattr(kubette, name))


def scheduler_plugin_names() -> Iterator[str]:
    yield f"scheduler entry points {own_plugins.GROUP}"
    yield from members("scheduler Plugin", framework.Plugin)
    for function in (framework.unresolvable, framework.unschedulable):
        yield from parameters(f"scheduler {function.__name__}", function)
    fields = {field.name for field in dataclasses.fields(node_info.NodeInfo)}
    documented = {"allocatable", "labels", "name", "node", "pods", "requested", "taints"}
    yield from (f"scheduler node.{name}" for name in fields & documented)


def entry_points() -> Iterator[str]:
    """Yield the functions that stored scripts import: those of the packages, the hard way and the stand-in images."""
    targets = {*programs.PROGRAMS.values(), programs.WARM_CLIENT}
    for image in image_catalogue.entries(image_commands.Host()).values():
        targets |= {target for _, target in image.programs if target.startswith("kubette.")}
    for target in targets:
        module, _, function = target.partition(":")
        if callable(getattr(importlib.import_module(module), function, None)):
            yield f"entry point {target}"


def pytest_names(config: pytest.Config) -> Iterator[str]:
    fixture = type(plugin.kubette_cluster)
    yield from (f"pytest fixture {name}" for name, value in vars(plugin).items() if isinstance(value, fixture))
    yield from parameters("pytest fixture kubette_cluster", Clusters.__call__)
    yield from (f"pytest {option.names()[0]}" for option in config._parser.getgroup("kubette").options)
    yield from (f"pytest setting {name}" for name in config._parser._inidict if name.startswith("kubette"))
    for marker in config.getini("markers"):
        yield from (f"pytest marker {name}" for name in re.findall(r"^kubette\w+", marker))


def go_names() -> Iterator[str]:
    """Yield the exported functions with their signatures, and the exported types."""
    for path in shipped_files.GO_PACKAGE.glob("*.go"):
        if not path.name.endswith("_test.go"):
            exported = r"^(func (?:\(\w+ \*?[A-Z]\w*\) )?[A-Z].*?\).*?(?= \{(?: |$))|type [A-Z]\w*)"
            yield from (f"go {found}" for found in re.findall(exported, path.read_text(), re.MULTILINE))


def keys(schema: dict[str, Any], path: str = "") -> Iterator[str]:
    for name, inner in schema.get("properties", {}).items():
        yield f"config {path}.{name}"
        yield from keys(inner, f"{path}.{name}")
    for value in [schema["const"]] if "const" in schema else schema.get("enum", []):
        yield f"config {path}={value}"
    for inner in (schema.get("items"), schema.get("additionalProperties")):
        if isinstance(inner, dict):
            yield from keys(inner, f"{path}[]")
    for inner in [*schema.get("oneOf", []), *schema.get("anyOf", [])]:
        yield from keys(inner, path)


def files() -> Iterator[str]:
    cluster_dir = layout.Layout(Path("KUBETTE_HOME/NAME"))
    yield f"file {cluster_dir.kubeconfig}"
    yield f"file {cluster_dir.machine_root('MACHINE')}"
    yield f"file {cluster_dir.image_store}"
    yield from (
        f"file {cluster_dir.root / name}" for name in ("backups", "logs") if name in cluster_contents.DIRECTORIES
    )
    for path in shipped_files.UNITS.rglob("*"):
        if path.suffix in (".service", ".socket", ".conf"):
            yield f"file systemd/{path.relative_to(shipped_files.UNITS)}"


def variables() -> Iterator[str]:
    source = "".join(path.read_text() for path in Path(package.DIRECTORY).rglob("*.py"))
    yield from (f"variable KUBETTE_{name}" for name in VARIABLES if f'"KUBETTE_{name}"' in source)
    if '"KUBETTE"' in (Path(__file__).parents[2] / "go/command.go").read_text():
        yield "variable KUBETTE"


def test_nothing_stable_is_removed_and_everything_new_is_listed(pytestconfig: pytest.Config) -> None:
    surface = {
        *commands(),
        *python_names(),
        *scheduler_plugin_names(),
        *entry_points(),
        *pytest_names(pytestconfig),
        *keys(config_file.json_schema()),
        *go_names(),
        *files(),
        *variables(),
        *(f"action {name}" for name in github_action.definition()["inputs"]),
    }
    listed = set(LIST.read_text().splitlines())
    if pytestconfig.getoption("--rewrite"):
        listed |= surface
        LIST.write_text("".join(f"{line}\n" for line in sorted(listed)))
    assert sorted(listed - surface) == [], "users rely on these; see docs/upgrading.md"
    assert sorted(surface - listed) == [], "run scripts/test tests/unit/test_stable_surface.py --rewrite"


def test_one_table_of_the_manual_has_every_stable_variable() -> None:
    page = (LIST.parents[2] / "docs/configuration.md").read_text()
    section = page.partition("## Environment variables")[2].partition("\n## ")[0]
    assert [name for name in VARIABLES if f"`KUBETTE_{name}`" not in section] == []
