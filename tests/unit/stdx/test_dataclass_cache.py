"""Dataclasses behave the same whether their methods are compiled or read from the cache."""

import dataclasses
from pathlib import Path
from typing import Any

import pytest

from kubette.stdx import dataclass_cache


def define(file: Path, default_port: int) -> Any:
    with dataclass_cache.in_use(file):

        @dataclasses.dataclass(frozen=True, slots=True)
        class Address:
            host: str
            port: int = default_port

    return Address


def test_a_class_from_the_cache_is_not_compiled_and_has_its_own_defaults(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    first = define(tmp_path / "cache", 80)
    monkeypatch.setattr(dataclass_cache, "compile", None, raising=False)
    second = define(tmp_path / "cache", 443)
    assert first("web").port == 80
    assert second("web") == second("web", 443)
    with pytest.raises(dataclasses.FrozenInstanceError):
        second("web").port = 1


def test_a_cache_that_is_damaged_or_cannot_be_written_does_no_harm(tmp_path: Path) -> None:
    file = tmp_path / "cache"
    define(file, 80)
    file.write_bytes(file.read_bytes()[:100])
    assert define(file, 80)("web").port == 80
    assert file.stat().st_size > 100
    assert define(tmp_path / "missing" / "cache", 80)("web").port == 80


def test_the_cache_stands_aside_if_dataclasses_works_in_another_way(tmp_path, monkeypatch):
    namespace = {}
    with dataclass_cache.in_use(tmp_path / "cache"):
        dataclasses.exec(compile("port = 80", "<string>", "exec"), namespace)
    assert namespace["port"] == 80
    monkeypatch.setattr(dataclasses, "exec", exec, raising=False)
    assert define(tmp_path / "cache", 80)("web").port == 80
    assert dataclasses.exec is exec
    assert not (tmp_path / "cache").exists()
