"""`scripts/test --judges`, which decides what a computer still lacks."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from harness.samples.checkout import ROOT


@pytest.mark.parametrize("has_real_etcd", [False, True])
def test_kubettes_own_programs_do_not_count_as_judges(tmp_path: Path, has_real_etcd: bool) -> None:
    """A contributor often has them on the PATH. This PATH has no package manager, so nothing is installed."""
    programs = tmp_path / "bin"
    programs.mkdir()
    for name in ("bash", "dirname", "grep", "id", "sed"):
        (programs / name).symlink_to(shutil.which(name))
    if has_real_etcd:
        (programs / "etcd").symlink_to(shutil.which("true"))
    environment = {"PATH": f"{Path(sys.executable).parent}:{programs}", "HOME": str(tmp_path)}
    result = subprocess.run(
        [ROOT / "scripts/test", "--judges"], env=environment, capture_output=True, text=True, check=True
    )
    missing = result.stderr.split()
    assert "etcd-client" in missing
    assert ("etcd-server" not in missing) is has_real_etcd
