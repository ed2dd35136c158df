"""Finds state of the long-running programs that a rollback would not reach.

Every collection that an object starts empty, and so fills while it lives, is either registered with `stdx.derived`
or listed in `kept_state.txt` with the reason why it may stay. Single numbers and flags are not found.
"""

import ast
import re
import weakref
from collections.abc import Iterator
from pathlib import Path

import pytest

from kubette.stdx import derived, package
from kubette.stdx.expiring_cache import ExpiringCache
from kubette.stdx.token_bucket import TokenBucket

SOURCE = Path(package.DIRECTORY)
PROGRAMS = ("client", "cluster_dns", "component_base", "kube_*", "kubelet", "machines/gateway", "runtime", "stdx")
COLLECTION = r"(collections\.)?(dict|set|list|OrderedDict|Counter|defaultdict|deque)\b"
EMPTY = rf"\{{\}}|\[\]|{COLLECTION}(\[.*\])?\(\)|(collections\.)?(defaultdict|deque)\b.*"
FILLED_LATER = re.compile(rf"{EMPTY}|(dataclasses\.)?field\(default_factory={COLLECTION}.*")
CLASS = re.compile(r"^class (\w+).*\n(?:(?:[ )].*)?\n)*", re.MULTILINE)
ATTRIBUTE = re.compile(r"^(?: +self\.| {4}(?=.*default_factory))(\w+)(?:: [^=\n]+)? = (.+?)(?:  # .*)?$", re.MULTILINE)


def unregistered(source: str) -> Iterator[str]:
    """Yield each `Class.attribute` that starts empty, unless a method that the class registers mentions it."""
    for found in CLASS.finditer(source):
        names = {name for name, value in ATTRIBUTE.findall(found[0]) if FILLED_LATER.fullmatch(value)}
        for name in sorted(names - forgotten_by(found[0])):
            yield f"{found[1]}.{name}"


def forgotten_by(source: str) -> set[str]:
    methods = re.findall(r"derived\.register\(self\.(\w+)\)", source)
    if not methods:
        return set()
    names = set()
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.FunctionDef) and node.name in methods:
            names.update(part.attr for part in ast.walk(node) if isinstance(part, ast.Attribute))
    return names


def listed() -> set[str]:
    names = set()
    for line in Path(__file__).with_name("kept_state.txt").read_text().splitlines():
        if line and not line.startswith("#"):
            path, owner, *attributes = line.split()
            names.update(f"{path} {owner}.{attribute}" for attribute in attributes)
    return names


@pytest.mark.slow
def test_all_state_is_forgotten_in_a_rollback_or_listed_with_a_reason() -> None:
    found = set()
    for program in PROGRAMS:
        for path in SOURCE.glob(f"{program}/**/*.py"):
            found.update(f"{path.relative_to(SOURCE)} {name}" for name in unregistered(path.read_text()))
    assert sorted(found - listed()) == [], (
        "register a cache, a back-off or a rate limit with kubette.stdx.derived, so that a rollback resets it. If the "
        "state may stay, list it under its reason in tests/unit/checkpoints/kept_state.txt"
    )
    assert sorted(listed() - found) == [], "remove these from kept_state.txt"


def test_a_planted_cache_is_found() -> None:
    planted = """
class Planted:
    def __init__(self) -> None:
        self._leaks: dict[str, int] = {}  # by name
        self._failures = derived.Dict[str, int]()
        self._seen = set()
        derived.register(self._reset)

    def _reset(self) -> None:
        self._seen = set()
"""
    assert list(unregistered(planted)) == ["Planted._leaks"]


def test_registered_state_is_forgotten_every_time() -> None:
    cache = ExpiringCache[str](10)
    told = derived.Set[str]()
    bucket = TokenBucket(0.001, 1, 0.0)
    for _ in range(3):
        assert cache.get("token", 0.0) is None
        assert not told
        assert bucket.accepts(0.0)
        cache.put("token", "alice", 0.0, 60.0)
        told.add("complaint")
        derived.forget()


def test_the_registry_keeps_nothing_alive() -> None:
    dropped = weakref.ref(derived.Dict[str, int]())
    assert dropped() is None
    derived.forget()
