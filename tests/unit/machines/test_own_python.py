"""A package that only the user's own processes find is found by an environment that names its directory."""

import os
import subprocess
import sys
from pathlib import Path

from kubette.machines.disk import own_python


def test_only_what_the_user_s_home_or_variables_lead_to_is_named() -> None:
    path, user = ["/usr/lib/python3", "/own/lib", "/opt/more", "/usr/lib/site"], "/own/lib"
    assert own_python.personal_folders(path, {}, user, "/own/lib") == ["/own/lib"]
    assert own_python.personal_folders(path, {"PYTHONPATH": "/opt/more:"}, user, "/own/lib") == [
        "/own/lib",
        "/opt/more",
    ]
    # somebody else's variable
    assert own_python.personal_folders(path, {"PYTHONPATH": "/opt/more"}, user, "/usr/lib/site") == []
    assert own_python.personal_folders(path, {}, "/elsewhere", "/usr/lib/site") == []


def test_the_environment_finds_its_folders_without_home_and_variables(tmp_path: Path) -> None:
    packages = tmp_path / "user packages"
    packages.mkdir()
    (packages / "of_the_user.py").write_text("WORD = 'found'\n")
    python = own_python.write(tmp_path / "python", [str(packages)])
    assert own_python.write(tmp_path / "python", [str(packages)]) == python
    program = "import sys, of_the_user; print(of_the_user.WORD, sys.prefix, sys.version_info[:2])"
    done = subprocess.run(
        [python, "-P", "-c", program], capture_output=True, text=True, env={"HOME": "/nowhere"}, check=False
    )
    assert (done.stdout, done.stderr) == (f"found {tmp_path / 'python'} {sys.version_info[:2]}\n", "")
    assert os.readlink(python) == str(Path(sys.executable).resolve())
