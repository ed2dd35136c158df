"""Pure: which of the built-in APIs `--runtime-config` switches off.

As upstream, the more specific key wins whatever the order on the command line: first `api/all`, then `api/ga` or
`api/beta`, then a group-version, then a resource. A version that the release does not serve by default cannot be
switched on.
"""

import re
from collections.abc import Iterator, Mapping

from kubette.api.kinds import Kind, KindTable
from kubette.component_base.cli import flags
from kubette.component_base.upstream import support
from kubette.stdx import go_booleans

ALL = "api/all"
_WILDCARDS = (ALL, "api/ga", "api/beta", "api/alpha")
_LEGACY = "api/legacy"  # Upstream accepts and ignores it.
_APF = "flowcontrol.apiserver.k8s.io/v1"
_AGGREGATOR = "apiregistration.k8s.io/v1"
# Upstream's server knows these versions in every release, although it does not serve them by default.
_ALWAYS_REGISTERED = """
    admission.k8s.io/v1 admission.k8s.io/v1beta1 admissionregistration.k8s.io/v1alpha1
    admissionregistration.k8s.io/v1beta1 apiextensions.k8s.io/v1beta1 apiregistration.k8s.io/v1beta1 apps/v1beta1
    apps/v1beta2 authentication.k8s.io/v1alpha1 authentication.k8s.io/v1beta1 authorization.k8s.io/v1beta1
    batch/v1beta1 certificates.k8s.io/v1alpha1 certificates.k8s.io/v1beta1 coordination.k8s.io/v1beta1
    discovery.k8s.io/v1beta1 events.k8s.io/v1beta1 extensions/v1beta1 flowcontrol.apiserver.k8s.io/v1beta1
    flowcontrol.apiserver.k8s.io/v1beta2 flowcontrol.apiserver.k8s.io/v1beta3 imagepolicy.k8s.io/v1alpha1
    internal.apiserver.k8s.io/v1alpha1 networking.k8s.io/v1beta1 node.k8s.io/v1alpha1 node.k8s.io/v1beta1
    policy/v1beta1 rbac.authorization.k8s.io/v1alpha1 rbac.authorization.k8s.io/v1beta1 scheduling.k8s.io/v1beta1
    storage.k8s.io/v1alpha1 storage.k8s.io/v1beta1
""".split()  # noqa: SIM905
# It knows these in some of the minor releases up to 1.38.
_SOMETIMES_REGISTERED = {
    "authorization.k8s.io/v1alpha1": range(38, 99),
    "autoscaling/v2beta1": range(30, 36),
    "autoscaling/v2beta2": range(30, 36),
    "coordination.k8s.io/v1alpha1": range(31, 32),
    "coordination.k8s.io/v1alpha2": range(32, 99),
    "lifecycle.k8s.io/v1alpha1": range(37, 99),
    "networking.k8s.io/v1alpha1": range(30, 34),
    "resource.k8s.io/v1alpha2": range(30, 31),
    "resource.k8s.io/v1alpha3": range(31, 99),
    "resource.k8s.io/v1beta1": range(32, 99),
    "resource.k8s.io/v1beta2": range(33, 99),
    "scheduling.k8s.io/v1alpha1": range(30, 36),
    "scheduling.k8s.io/v1alpha2": range(36, 37),
    "scheduling.k8s.io/v1alpha3": range(37, 99),
    "storagemigration.k8s.io/v1alpha1": range(30, 35),
    "storagemigration.k8s.io/v1beta1": range(35, 99),
}
_ONLY_STABLE = "only the stable APIs of the release are served"


def problems(given: Mapping[str, str], table: KindTable) -> Iterator[str]:
    """Yield what is wrong with the keys and their values, in upstream's words where upstream refuses them too."""
    if dict(given) == {ALL: "false"}:
        yield f"invalid runtime-config with only {ALL}=false"
    for key, text in given.items():
        try:
            if key != _LEGACY:
                _check(_normalized(key), _value(key, text), table)
        except ValueError as error:
            yield str(error)


def tolerable_problems(given: Mapping[str, str], minor: int, has_fairness: bool, is_unit: bool) -> Iterator[str]:
    """Yield what stops upstream's server, although ours could run."""
    switches = {_normalized(key): text for key, text in given.items()}
    for key, text in switches.items():
        is_of_course = is_unit and not text  # Courses show a bare `api/all`.
        if key in _WILDCARDS and text not in ("true", "false") and not is_of_course:
            yield f"invalid value {key}={text}"
        api_version = "/".join(key.split("/")[:2])
        if _is_prerelease(api_version) and go_booleans.of_flag(text) is False and not is_registered(api_version, minor):
            yield f"group version {api_version} that has not been registered"
    if has_fairness and (key := _switching_off(_APF, switches)):
        yield f"--runtime-config={key}=false conflicts with --enable-priority-and-fairness=true"
        return
    for api_version in (_AGGREGATOR, "v1"):  # Upstream panics without the second.
        if _switching_off(api_version, switches):
            yield f"API group/version {api_version} must be enabled"
            return


def _switching_off(api_version: str, switches: Mapping[str, str]) -> str:
    """Return the key that switches a stable API off, or nothing if the API is on."""
    deciding = next((key for key in (api_version, "api/ga", ALL) if key in switches), "")
    return deciding if switches.get(deciding) == "false" else ""


def is_registered(api_version: str, minor: int) -> bool:
    """Return whether upstream's server knows a version that it does not serve by default."""
    return api_version in _ALWAYS_REGISTERED or minor in _SOMETIMES_REGISTERED.get(api_version, ())


def _is_prerelease(api_version: str) -> bool:
    return api_version not in _WILDCARDS and re.search(r"/v\d+(alpha|beta)", api_version) is not None


def disabled(given: Mapping[str, str], table: KindTable) -> frozenset[str]:
    """Return the group-versions that are off as a whole, and the other resources that are off. The flag is valid."""
    wanted = {_normalized(key): _value(key, text) for key, text in given.items() if key != _LEGACY}
    still_served = {kind.api_version for kind in table.kinds if _is_on(kind, wanted)}
    found = set()
    for kind in table.kinds:
        if not _is_on(kind, wanted):
            found.add(_resource_key(kind) if kind.api_version in still_served else kind.api_version)
    return frozenset(found)


def notices(given: Mapping[str, str]) -> Iterator[flags.Notice]:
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
    if key in _WILDCARDS:
        return
    words = key.split("/")
    if words[0] == "v1":
        words.insert(0, "")
    if len(words) not in (2, 3):
        raise ValueError(f"runtime-config invalid key {key}")
    group, version, *resource = words
    others = [each.partition("/")[0] for each in (*_ALWAYS_REGISTERED, *_SOMETIMES_REGISTERED)]
    if group not in (*table.groups(), *others):
        raise ValueError(f"unknown api groups {group}/{version}")
    if resource and resource[0] != resource[0].lower():
        raise ValueError(
            f'invalid key {key}: group/version/resource and resource is always lowercase plural, not "{resource[0]}"'
        )
    if version in table.versions(group):
        return
    api_version = f"{group}/{version}"
    if not is_registered(api_version, table.minor) and (is_on or not _is_prerelease(api_version)):
        raise ValueError(f"group version {api_version} that has not been registered")
    if is_on:
        raise ValueError(f"--runtime-config={key}=true is {support.refusal(_ONLY_STABLE)}")
