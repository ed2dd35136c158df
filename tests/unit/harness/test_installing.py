"""The decisions of scripts/install: which modules it compiles, and which of pip's settings it gives to uv.

component/test_install_script.py runs the script itself.
"""

import re
from pathlib import Path

import pytest

from installing import packages, pip_settings

ROOT = Path(__file__).parents[3]
UNCOMPILED = (b"setuptools", b"distutils", b"pygments", b"tests")  # setuptools also serves the name distutils.
IMPORT = re.compile(rb"^\s*(?:from \S+ )?import [^#\n]*|(?:import_module|__import__)\(.*", re.MULTILINE)
# These modules do import one of those, but only for work that no cluster does.
NOT_IN_CLUSTERS = (
    "_distutils_hack/",  # It waits for an import of distutils.
    "_pytest/",  # It colours tracebacks, on the host.
    "cffi/_shimmed_dist_utils.py",  # These three build extension modules.
    "cffi/setuptools_ext.py",
    "numpy/distutils/",
    "jsonschema/benchmarks/",
)


def imports_uncompiled(source: bytes) -> bool:
    if not any(name in source for name in UNCOMPILED):
        return False
    statements = b" ".join(IMPORT.findall(source))
    # numpy has a distutils of its own, which is compiled.
    words = re.findall(rb"\w+", re.sub(rb"numpy\.distutils( as \w+)?", b"", statements))
    return not set(words).isdisjoint(UNCOMPILED)


@pytest.mark.slow
def test_nothing_that_a_cluster_can_import_is_left_uncompiled():
    modules = packages.modules(packages.locked_names(ROOT / "requirements/run.txt"))
    compiled = {name: packages.DIRECTORY / name for name in modules if packages.is_for_clusters(name)}
    assert "aiohttp/web.py" in compiled
    for name in set(modules) - set(compiled):
        assert not set(name.encode().split(b"/")).isdisjoint(UNCOMPILED), f"nothing looks for imports of {name}"
    assert "_distutils_hack/__init__.py" in compiled, "every Python imports this part of setuptools at its start"
    compiled |= {str(path): path for path in (ROOT / "components/kubette").rglob("*.py")}
    importers = []
    for name, path in compiled.items():
        if not name.startswith(NOT_IN_CLUSTERS) and imports_uncompiled(path.read_bytes()):
            importers.append(name)
    assert importers == [], "compile what these import, or say in NOT_IN_CLUSTERS why no cluster needs them"


def test_variables_override_the_section_install_and_that_overrides_the_global_one():
    listing = """\
:env:.cert='/env.pem'
:env:.index-url=''
download.index-url='https://download.example/simple'
global.cert='/global.pem'
global.index-url='https://global.example/simple'
global.timeout='60'
install.index-url='https://install.example/simple'
"""
    expected = {"cert": "/env.pem", "index-url": "https://install.example/simple", "timeout": "60"}
    assert pip_settings.parse(listing) == expected


def test_uv_gets_the_lists_of_pip_and_none_of_its_own_settings():
    settings = pip_settings.parse(r"global.find-links='\n/one\n/two'" + "\n:env:.trusted-host='a.example b.example'")
    environment = {"UV_INDEX": "https://other.example", "https_proxy": "http://proxy.example"}
    assert pip_settings.uv_environment(settings, environment) == {
        "UV_FIND_LINKS": "/one,/two",
        "UV_INSECURE_HOST": "a.example b.example",
        "https_proxy": "http://proxy.example",
    }


@pytest.mark.parametrize("name", ["no-index", "proxy", "client-cert", "keyring-provider", "a-later-setting"])
def test_a_setting_that_uv_would_not_follow_is_left_to_pip(name):
    assert pip_settings.untranslatable({name: "1", "index-url": "https://mirror.example", "no-color": "1"}) == [name]
