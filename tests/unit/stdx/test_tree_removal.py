"""Trees in which a pod has left what `shutil.rmtree` cannot remove."""

import stat
import subprocess
from pathlib import Path

from kubette.stdx import tree_removal


def test_a_deep_tree_with_closed_directories_goes_and_nothing_around_it_changes(tmp_path: Path) -> None:
    tmp_path.chmod(0o711)
    subprocess.run(["mkdir", "-p", "kept/inner", "tree/closed/inner", "tree/" + "a/" * 1100], cwd=tmp_path, check=True)
    (tmp_path / "tree/link").symlink_to(tmp_path / "kept")
    (tmp_path / "tree/closed").chmod(0)
    for name in ("tree", "missing", "missing/too"):
        tree_removal.remove(tmp_path / name)
    assert sorted(tmp_path.rglob("*")) == [tmp_path / "kept", tmp_path / "kept/inner"]
    assert stat.S_IMODE(tmp_path.stat().st_mode) == 0o711
