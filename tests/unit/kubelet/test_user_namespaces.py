"""The ranges of IDs that the kubelet gives to pods with `hostUsers: false`."""

import pwd
import shutil
from pathlib import Path
from types import SimpleNamespace

import pytest

from kubette.kubelet.containers import shortfalls, user_namespaces
from kubette.kubelet.containers.user_namespaces import IdRanges, UserNamespaceError
from kubette.kubelet.cri.runtime_state import Abilities
from kubette.stdx import id_maps

UNIT = 65536
ALL_IDS = [id_maps.Extent(0, 0, 2**32 - 1)]


def node(
    directory: Path, monkeypatch: pytest.MonkeyPatch, extents: list[id_maps.Extent], subordinate: str = ""
) -> IdRanges:
    """A node for two pods. With `subordinate`, it has the user `kubelet` and this line in subuid and subgid."""
    users = {"kubelet": SimpleNamespace(pw_uid=999)} if subordinate else {}
    monkeypatch.setattr(pwd, "getpwnam", users.__getitem__)
    monkeypatch.setattr(id_maps, "read", lambda _: extents)
    for name in ("subuid", "subgid"):
        (directory / name).write_text(f"other:100000:65536\n{subordinate}\n")
    return IdRanges(directory / "pods", UNIT, 2, directory)


def first_id(ranges: IdRanges, uid: str) -> int:
    return ranges.of_pod(uid).uids[0].host_id


def test_an_ordinary_users_ids_run_out_and_come_back(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    ranges = node(tmp_path, monkeypatch, [id_maps.Extent(0, 1000, 1), id_maps.Extent(1, 100000, 3 * UNIT)])
    of_a = first_id(ranges, "a")
    assert {of_a, first_id(ranges, "b")} == {UNIT, 2 * UNIT}
    assert first_id(ranges, "a") == of_a
    with pytest.raises(UserNamespaceError, match=r"empty slot.*has 196608 subordinate IDs.*/etc/subuid"):
        ranges.of_pod("c")
    shutil.rmtree(tmp_path / "pods/a")
    assert first_id(ranges, "c") == of_a


def test_the_range_of_the_user_kubelet_is_used(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    ranges = node(tmp_path, monkeypatch, ALL_IDS, f"kubelet:{5 * UNIT}:{2 * UNIT}")
    assert {first_id(ranges, "a"), first_id(ranges, "b")} == {5 * UNIT, 6 * UNIT}


@pytest.mark.parametrize(
    ("line", "words"),
    [
        ("kubelet:100000:131072", "ID 100000 is not a multiple of 65536"),
        ("kubelet:0:131072", "must be greater or equal to 65536"),
        ("kubelet:65536:140000", "length 140000 is not a multiple"),
        ("999:65536:65536", "not enough to support 2 pods"),
        ("kubelet:many", 'must have one range for user "kubelet", but has 0'),
    ],
)
def test_a_wrong_range_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, line: str, words: str) -> None:
    with pytest.raises(UserNamespaceError, match=words):
        node(tmp_path, monkeypatch, ALL_IDS, line).of_pod("a")


@pytest.mark.parametrize("text", ["{", "[]", '{"uidMappings": [{"hostId": 65536, "length": 65536}]}'])
def test_a_damaged_record_is_named(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, text: str) -> None:
    ranges = node(tmp_path, monkeypatch, ALL_IDS)
    ranges.of_pod("a")
    (tmp_path / "pods/a/userns").write_text(text)
    with pytest.raises(UserNamespaceError, match=r"invalid user namespace mappings file .*/a/userns"):
        ranges.of_pod("a")


def test_a_runtime_that_would_ignore_the_request_is_not_asked() -> None:
    with pytest.raises(UserNamespaceError, match=r"runtime does not support user namespaces$"):
        user_namespaces.check_runtime(Abilities(), "")
    abilities = Abilities((("runc", True, False),), user_namespace_refusal="too few IDs")
    with pytest.raises(UserNamespaceError, match='handler "runc" does not support user namespaces: too few IDs'):
        user_namespaces.check_runtime(abilities, "runc")


@pytest.mark.parametrize(("source", "reasons"), [({"emptyDir": {}}, ["VolumesNotIDMapped"]), ({"secret": {}}, [])])
def test_a_volume_that_cannot_be_idmapped_is_reported(source: dict[str, object], reasons: list[str]) -> None:
    container = {"name": "main", "volumeMounts": [{"name": "v"}]}
    pod = {"spec": {"hostUsers": False, "volumes": [{"name": "v", **source}]}}
    found = shortfalls.of_container(pod, container, Abilities(lacks_idmapped_volumes=True))
    assert [one.reason for one in found] == reasons
