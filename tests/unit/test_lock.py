"""The lock in requirements/ agrees with pyproject.toml, which declares all that the source imports."""

import importlib.metadata
import re
import sys
import tomllib
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from support import locked

ROOT = Path(__file__).parents[2]
PYPROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text())
OF_USERS = [*PYPROJECT["project"]["dependencies"], *PYPROJECT["dependency-groups"]["checkout"]]
OF_DEVELOPERS = [*OF_USERS, *PYPROJECT["project"]["optional-dependencies"]["dev"]]
ON_DEPENDENCIES = (
    "A dependency has one line in pyproject.toml that says why it is needed. "
    "If you must use a private name of it, give it an upper bound and say why."
)


@pytest.mark.parametrize("python", ["3.11", "3.12", "3.13", "3.14"])
def test_the_lock_has_an_allowed_release_of_every_dependency(python):
    run = locked.releases(ROOT / "requirements/run.txt", python)
    dev = locked.releases(ROOT / "requirements/dev.txt", python)
    assert run.items() <= dev.items(), "users would get releases that no test has seen"
    installer = locked.releases(ROOT / "requirements/installer.txt", python)
    for releases, wanted in (
        (run, [*OF_USERS, *PYPROJECT["build-system"]["requires"]]),
        (dev, OF_DEVELOPERS),
        (installer, PYPROJECT["dependency-groups"]["installer"]),
    ):
        for requirement in map(Requirement, wanted):
            release = releases.get(canonicalize_name(requirement.name), "0")
            assert release in requirement.specifier, f"run scripts/lock for {requirement}. {ON_DEPENDENCIES}"


@pytest.mark.parametrize("lock", ["run.txt", "dev.txt", "installer.txt"])
def test_the_lock_has_hashes_and_names_no_index(lock):
    text = (ROOT / "requirements" / lock).read_text().replace("\\\n", "")
    assert "://" not in text
    for line in text.splitlines():
        assert line.startswith("#") or re.match(r"\w\S*==.* --hash=sha256:", line)


@pytest.mark.slow
def test_every_package_that_the_source_imports_is_declared():
    imported = set()
    for path in (ROOT / "components/kubette").rglob("*.py"):
        for found in re.finditer(r"^ *(?:from (\w+)\S* import |import (\w+))", path.read_text(), re.MULTILINE):
            imported.add(found[1] or found[2])
    # Only the type checker imports typing_extensions.
    imported -= {*sys.stdlib_module_names, "kubette", "typing_extensions"}
    declared = {canonicalize_name(Requirement(text).name) for text in OF_USERS}
    for module, packages in importlib.metadata.packages_distributions().items():
        if module in imported:
            assert declared.intersection(map(canonicalize_name, packages)), f"declare {module}. {ON_DEPENDENCIES}"
