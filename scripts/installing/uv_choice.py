"""Pure: decides whether uv may fetch the packages in pip's place, and what it is told.

uv's rules for choosing among indexes, for passwords, for proxies and for plain HTTP are not pip's. So uv runs only
where none of those rules matter: pip would ask one index, directly, over HTTPS and without a password. Every other
setting, including any that a later pip adds, leaves the work to pip.

`options` is what `pip_options` prints. Its keys are spelt as in pip.conf.
"""

import math
import re
from collections.abc import Mapping
from typing import Any

_GIVEN_TO_UV = {"cert", "index-url", "timeout"}
# These change neither which files a lock installs nor where they come from.
_WITHOUT_EFFECT = {
    "break-system-packages",
    "cache-dir",
    "compile",
    "disable-pip-version-check",
    "exists-action",
    "no-color",
    "no-deps",
    "no-input",
    "no-python-version-warning",
    "no-warn-conflicts",
    "no-warn-script-location",
    "pre",
    "prefer-binary",
    "progress-bar",
    "quiet",
    "require-hashes",
    "require-virtualenv",
    "retries",
    "root-user-action",
    "upgrade",
    "upgrade-strategy",
}
# The installer overrides these, because the packages must go into the virtual environment.
_OVERRIDDEN = {"dry-run", "ignore-installed", "prefix", "root", "target", "user"}
_PLAIN_INDEX = re.compile(r"https://[^\s@]+")
_PROXY_VARIABLES = ("all_proxy", "http_proxy", "https_proxy")
# Python and uv may need these to run at all, and to find the system's CAs.
_INHERITED_VARIABLES = ("LANG", "LC_ALL", "LD_LIBRARY_PATH", "PATH", "SSL_CERT_DIR", "SSL_CERT_FILE", "TMPDIR")


def reason_for_pip(options: Mapping[str, Any], environment: Mapping[str, str]) -> str:
    """Return why only pip may fetch the packages, or "" if uv may. The reason shows no value, which may be a secret."""
    if "netrc" in options:
        return "your netrc file has a password for the index"
    if others := sorted(options.keys() - _GIVEN_TO_UV - _WITHOUT_EFFECT - _OVERRIDDEN):
        name = "no-binary or only-binary" if others[0] == "no-binary" else others[0]  # pip keeps both in one value.
        return f"pip has the setting {name}"
    if "index-url" in options and not _PLAIN_INDEX.fullmatch(options["index-url"]):
        return "pip's index-url has a password or does not use HTTPS"
    for name, value in environment.items():
        if value and name.lower() in _PROXY_VARIABLES:
            return f"{name} is set"
    if len(ca_bundles(options, environment)) > 1:
        return "pip's settings name several files of CAs"
    return ""


def ca_bundles(options: Mapping[str, Any], environment: Mapping[str, str]) -> set[str]:
    """Return every path of CAs that pip is given. Which of them wins depends on the release of pip."""
    paths = (options.get("cert"), environment.get("REQUESTS_CA_BUNDLE"), environment.get("CURL_CA_BUNDLE"))
    return {path for path in paths if path}


def uv_environment(options: Mapping[str, Any], environment: Mapping[str, str], home: str) -> dict[str, str]:
    """Return uv's variables. With a `home` of its own, uv finds none of the user's settings or passwords."""
    variables = {name: environment[name] for name in _INHERITED_VARIABLES if name in environment}
    variables["HOME"] = home
    if "index-url" in options:
        # The path may hold a token, and other users can read a program's arguments.
        variables["UV_DEFAULT_INDEX"] = options["index-url"]
    if "timeout" in options:
        variables["UV_HTTP_TIMEOUT"] = str(math.ceil(options["timeout"]))
    for bundle in ca_bundles(options, environment):
        variables["SSL_CERT_FILE"] = bundle
        variables.pop("SSL_CERT_DIR", None)
    return variables
