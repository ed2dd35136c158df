"""Pure: which of the built-in APIs `--runtime-config` switches off.

As upstream, the more specific key wins whatever the order on the command line: first `api/all`, then `api/ga` or
`api/beta`, then a group-version, then a resource. A version that the release does not serve by default cannot be
switched on.
"""

from collections.abc import Iterator, Mapping

from kubette.api.kinds import Kind, KindTable
from kubette.component_base.cli import flags
from kubette.component_base.upstream import support

ALL = "api/all"
_WILDCARDS = (ALL, "api/ga", "api/beta", "api/alpha")
_LEGACY = "api/legacy"  # Upstream accepts and ignores it.
# Upstream knows these groups even in the releases in which we serve none of their versions.
_OTHER_GROUPS = (
    "extensions",
    "imagepolicy.k8s.io",
    "internal.apiserver.k8s.io",
    "lifecycle.k8s.io",
    "resource.k8s.io",
    "storagemigration.k8s.io",
)
# Kubernetes' documentation shows `api/all=false,api/v1=true`, so it works here, although upstream refuses it.
_NEEDED_UPSTREAM = {
    "apiregistration.k8s.io/v1": "API group/version apiregistration.k8s.io/v1 must be enabled",
    "flowcontrol.apiserver.k8s.io/v1": "turning it off conflicts with --enable-priority-and-fairness=true",
}
_ONLY_STABLE = "only the stable APIs of the release are served"


def disabled(given: Mapping[str, str], table: KindTable) -> frozenset[str]:
    """Return the group-versions that are off as a whole, and the other resources that are off.

    Raises ValueError, in upstream's words where upstream refuses the value too.
    """
    if dict(given) == {ALL: "false"}:
        raise ValueError(f"invalid runtime-config with only {ALL}=false")
    wanted = {}
    for key, text in given.items():
        if key != _LEGACY:
            wanted[_normalized(key)] = _value(key, text)
    for key, is_on in wanted.items():
        if key not in _WILDCARDS:
            _check(key, is_on, table)
    still_served = {kind.api_version for kind in table.kinds if _is_on(kind, wanted)}
    found = set()
    for kind in table.kinds:
        if not _is_on(kind, wanted):
            found.add(_resource_key(kind) if kind.api_version in still_served else kind.api_version)
    return frozenset(found)


def notices(given: Mapping[str, str]) -> Iterator[flags.Notice]:
    """Yield a log line for each way in which upstream would do something else with these values."""
    for api_version, reason in _NEEDED_UPSTREAM.items():
        values = [given[key] for key in (api_version, "api/ga", ALL) if key in given]
        if values[:1] == ["false"]:
            yield flags.Notice("Upstream's API server would not start without this API", api_version, reason)
    for key in (ALL, "api/beta", "api/alpha"):
        if given.get(key) in ("", "true"):
            yield flags.Notice("No alpha or beta API was enabled", f"--runtime-config={key}=true", _ONLY_STABLE)


def _is_on(kind: Kind, wanted: Mapping[str, bool]) -> bool:
    maturity = "api/beta" if "beta" in kind.version else "api/ga"
    for key in (_resource_key(kind), kind.api_version, maturity, ALL):
        if key in wanted:
            return wanted[key]
    return True


def _resource_key(kind: Kind) -> str:
    return f"{kind.api_version}/{kind.resource}"


def _normalized(key: str) -> str:
    """Normalize a key, in which the core group may be written as `v1`, `/v1` or `api/v1`."""
    if key == "api/v1" or key.startswith("api/v1/"):
        return key.removeprefix("api/")
    return key.removeprefix("/")


def _value(key: str, text: str) -> bool:
    try:
        return flags.parse_bool(text) if text else True
    except ValueError as error:
        if key in _WILDCARDS:
            raise ValueError(f"invalid value {key}={text}") from None
        raise ValueError(f"invalid value of {key}: {text}, err: {error}") from None


def _check(key: str, is_on: bool, table: KindTable) -> None:
    words = key.split("/")
    if words[0] == "v1":
        words.insert(0, "")
    if len(words) not in (2, 3):
        raise ValueError(f"runtime-config invalid key {key}")
    group, version, *resource = words
    if group not in (*table.groups(), *_OTHER_GROUPS):
        raise ValueError(f"unknown api groups {group}/{version}")
    if resource and resource[0] != resource[0].lower():
        raise ValueError(
            f'invalid key {key}: group/version/resource and resource is always lowercase plural, not "{resource[0]}"'
        )
    if version in table.versions(group):
        return
    if "alpha" not in version and "beta" not in version:
        raise ValueError(f"group version {group}/{version} that has not been registered")
    if is_on:
        raise ValueError(f"--runtime-config={key}=true is {support.refusal(_ONLY_STABLE)}")
