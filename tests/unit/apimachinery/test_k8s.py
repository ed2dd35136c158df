"""The generated types of the built-in kinds, and the mypy plugin that checks their optional fields."""

import re
import runpy
import subprocess
import sys
from pathlib import Path

import pytest

from kubette.apimachinery import k8s

ROOT = Path(__file__).parents[3]
MISSPELT = """
from kubette.apimachinery import k8s
from kubette.stdx.mappings import get_in

def read(pod: k8s.Pod) -> str:
    print(pod["spce"], pod["spec"].get("hostNetwrk"), get_in(pod, "status", "podIp"))
    return get_in(pod, "metadata", "labels", "any-key", default="")
"""


def test_the_types_are_plain_dicts_when_the_code_runs():
    assert k8s.Pod is k8s.Container is dict


@pytest.mark.slow
def test_the_committed_types_are_those_of_the_schemas(monkeypatch):
    monkeypatch.syspath_prepend(ROOT / "scripts")
    generated = runpy.run_path(str(ROOT / "scripts/object-types"))["generate"]()
    is_current = generated == Path(k8s.__file__).with_suffix(".pyi").read_text()
    assert is_current, "run scripts/object-types"


@pytest.mark.slow
@pytest.mark.more
def test_mypy_finds_a_misspelt_field_however_it_is_read(tmp_path):
    # With the real `__init__.py`, mypy would read the whole library.
    for name in ("apimachinery/k8s.pyi", "stdx/mappings.py"):
        (tmp_path / "kubette" / name).parent.mkdir(parents=True)
        (tmp_path / "kubette" / name).symlink_to(ROOT / "components/kubette" / name)
    (tmp_path / "mypy.ini").write_text(f"[mypy]\nstrict = true\nplugins = {ROOT}/scripts/support/mypy_fields.py\n")
    command = [sys.executable, "-m", "mypy", "--no-site-packages", "-c", MISSPELT]
    output = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False).stdout
    errors = re.findall(r'error: (?:.* has no key "(\w+)")?', output)
    assert errors == ["spce", "hostNetwrk", "podIp"], output
