"""The private directories in the user's cache."""

import os
from pathlib import Path

import pytest

from kubette.machines.host import ownership, user_cache

NAME = "0f" * 16
KEY = f"{NAME}-{NAME}.key"


@pytest.fixture
def cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    return tmp_path / "kubette"


@pytest.mark.parametrize(
    ("name", "retired", "others"),
    [
        ("spare-keys", [KEY, f"1{KEY[1:]}"], ["mine.key"]),
        (
            "explorer",
            ["salt", f"{NAME}.runs", f"{NAME}.progress", f".{NAME}.runs.7.tmp"],
            [f"{NAME}.results", "my.runs"],
        ),
    ],
)
def test_the_secrets_of_earlier_releases_are_deleted_and_nothing_else(
    cache: Path, name: str, retired: list[str], others: list[str]
) -> None:
    user_cache.make(cache / name)
    for file in (*retired, *others):
        (cache / name / file).write_text("content")
    (cache / name).chmod(0o755)  # as a CI system may restore it
    user_cache.remove_retired()
    assert set(os.listdir(cache / name)) == {ownership.MARK, *others}


def test_a_directory_that_kubette_did_not_make_is_left_alone(cache: Path) -> None:
    (cache / "spare-keys").mkdir(parents=True)
    (cache / "spare-keys" / KEY).write_text("mine")
    user_cache.remove_retired()
    assert os.listdir(cache / "spare-keys") == [KEY]


def test_there_is_no_cache_in_a_missing_home_or_in_another_users(cache: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    assert user_cache.directory("any") == cache / "any"
    with monkeypatch.context() as patch:
        patch.setattr(os, "geteuid", lambda: 4711)
        assert user_cache.directory("any") is None
    monkeypatch.delenv("XDG_CACHE_HOME")
    monkeypatch.setenv("HOME", str(cache / "missing"))
    assert user_cache.directory("any") is None
