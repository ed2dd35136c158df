"""What a new machine gets of the host's /etc."""

import os
import stat
from pathlib import Path

from kubette.component_base import version
from kubette.machines import spec
from kubette.machines.disk import seeding


def test_links_are_made_anew_and_private_files_stay_behind(tmp_path: Path) -> None:
    source = tmp_path / "source"
    (source / "private").mkdir(parents=True)
    (source / "server.key").write_text("secret")
    (source / "bundle.crt").write_text("public")
    (source / "bundle.crt").chmod(0o444)
    (source / "link").symlink_to("/nowhere")
    os.utime(source / "link", (0, 0), follow_symlinks=False)
    source.chmod(0o750)
    target = tmp_path / "etc/ssl"
    target.parent.mkdir(parents=True, exist_ok=True)
    seeding._copy_entry(str(source), str(target))
    assert sorted(path.name for path in target.iterdir()) == ["bundle.crt", "link"]
    assert [stat.S_IMODE(path.stat().st_mode) for path in (target, target / "bundle.crt")] == [0o750, 0o444]
    assert (target / "link").readlink() == Path("/nowhere")
    assert (target / "link").lstat().st_mtime != 0


def test_only_a_new_machine_gets_the_file_that_overrides_the_kubelets_drop_ins(tmp_path, monkeypatch):
    monkeypatch.setattr(seeding, "COPIED_FROM_ETC", ())
    cluster = spec.plan("kubette", 1, 1, version.DEFAULT_VERSION)
    for name in ("old", "new"):
        (tmp_path / name).mkdir()
    with monkeypatch.context() as earlier_release:
        earlier_release.setattr(seeding.server_files, "KUBELET_PACKAGE_FILES", {})
        seeding.seed(tmp_path / "old", cluster.machines[0], cluster)
    for name in ("old", "new"):
        seeding.seed(tmp_path / name, cluster.machines[0], cluster)
    assert (tmp_path / "new/etc/default/kubelet").read_text() == "KUBELET_EXTRA_ARGS=\n"
    assert not (tmp_path / "old/etc/default/kubelet").exists()
