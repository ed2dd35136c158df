"""Pure: translates pip's settings into uv's variables, so that uv goes to the same servers and trusts the same CAs."""

import ast
from collections.abc import Mapping

# For `pip install`, each of these sections overrides the ones before it. The last one has the variables PIP_*.
_SECTIONS = ("global", "install", ":env:")
# A URL may have a password, so it goes into a variable, which other users cannot read.
_VARIABLES = {
    "index-url": "UV_DEFAULT_INDEX",
    "extra-index-url": "UV_EXTRA_INDEX_URL",
    "find-links": "UV_FIND_LINKS",
    "trusted-host": "UV_INSECURE_HOST",
    "cert": "SSL_CERT_FILE",
    "timeout": "UV_HTTP_TIMEOUT",
    "default-timeout": "UV_HTTP_TIMEOUT",
    "retries": "UV_HTTP_RETRIES",
}
_LIST_SEPARATORS = {"extra-index-url": " ", "find-links": ",", "trusted-host": " "}
# These change neither what is installed from a lock nor where it comes from.
_WITHOUT_EFFECT = {
    "break-system-packages",
    "cache-dir",
    "config-file",
    "disable-pip-version-check",
    "no-cache-dir",
    "no-color",
    "no-input",
    "no-python-version-warning",
    "no-warn-script-location",
    "prefer-binary",
    "progress-bar",
    "quiet",
    "require-hashes",
    "require-virtualenv",
    "root-user-action",
}


def parse(listing: str) -> dict[str, str]:
    """Return the settings that apply to `pip install`, from the output of `pip config list`."""
    settings = {}
    for section in _SECTIONS:
        for line in listing.splitlines():
            if not line.startswith(f"{section}."):
                continue
            name, _, quoted = line.removeprefix(f"{section}.").partition("=")
            if value := ast.literal_eval(quoted):  # pip ignores an empty value too.
                settings[name] = value
    return settings


def untranslatable(settings: Mapping[str, str]) -> list[str]:
    """Return the names of the settings that only pip can follow."""
    return sorted(settings.keys() - _VARIABLES.keys() - _WITHOUT_EFFECT)


def uv_environment(settings: Mapping[str, str], environment: Mapping[str, str]) -> dict[str, str]:
    """Return the environment for uv. It has none of the user's own settings for uv, which may name other servers."""
    variables = {name: value for name, value in environment.items() if not name.startswith("UV_")}
    if bundle := environment.get("REQUESTS_CA_BUNDLE") or environment.get("CURL_CA_BUNDLE"):
        variables["SSL_CERT_FILE"] = bundle
    for name, value in settings.items():
        if name in _LIST_SEPARATORS:
            variables[_VARIABLES[name]] = _LIST_SEPARATORS[name].join(value.split())
        elif name in _VARIABLES:
            variables[_VARIABLES[name]] = value
    return variables
