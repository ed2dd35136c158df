"""The decisions of scripts/install: which modules it compiles, and when it lets uv do pip's work.

component/scripts/test_install_script.py runs the script itself.
"""

import re
from pathlib import Path

import pytest

from installing import packages, uv_choice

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


def test_uv_may_work_with_one_https_index_and_settings_that_change_nothing():
    options = {"index-url": "https://mirror.example/simple", "cert": "/ca.pem", "no-color": 1, "target": "/tmp"}
    environment = {"REQUESTS_CA_BUNDLE": "/ca.pem", "no_proxy": "localhost", "https_proxy": ""}
    assert uv_choice.reason_for_pip(options, environment) == ""


@pytest.mark.parametrize(
    ("options", "environment", "reason"),
    [
        ({"extra-index-url": ["https://other.example"]}, {}, "pip has the setting extra-index-url"),
        ({"client-cert": "/me.pem"}, {}, "pip has the setting client-cert"),
        ({"a-later-option": 1}, {}, "pip has the setting a-later-option"),
        ({"index-url": "http://mirror.example"}, {}, "pip's index-url has a password or does not use HTTPS"),
        ({"index-url": "https://me:word@mirror.example"}, {}, "pip's index-url has a password or does not use HTTPS"),
        ({"netrc": True}, {}, "your netrc file has a password for the index"),
        ({}, {"ALL_PROXY": "socks5://proxy.example"}, "ALL_PROXY is set"),
        ({"cert": "/one.pem"}, {"CURL_CA_BUNDLE": "/two.pem"}, "pip's settings name several files of CAs"),
    ],
)
def test_pip_works_wherever_the_rules_of_the_two_could_differ(options, environment, reason):
    assert uv_choice.reason_for_pip(options, environment) == reason


def test_uv_gets_pips_index_and_cas_and_nothing_else_of_the_users():
    options = {"index-url": "https://mirror.example", "cert": "/ca.pem", "timeout": 1.5}
    users = {"UV_INDEX": "https://other.example", "SSL_CLIENT_CERT": "/me.pem", "NETRC": "/netrc", "HOME": "/home/me"}
    assert uv_choice.uv_environment(options, users | {"PATH": "/bin", "SSL_CERT_DIR": "/cas"}, "/own") == {
        "HOME": "/own",
        "PATH": "/bin",
        "SSL_CERT_FILE": "/ca.pem",
        "UV_DEFAULT_INDEX": "https://mirror.example",
        "UV_HTTP_TIMEOUT": "2",
    }
