"""Pure: the policy options of the CPU manager and of the topology manager, checked in upstream's words."""

from collections.abc import Mapping
from typing import NamedTuple

from kubette.component_base.cli import flags
from kubette.component_base.feature_gates import FeatureGates
from kubette.stdx import go_integers

FULL_CORES = "full-pcpus-only"
ACROSS_NODES = "distribute-cpus-across-numa"
ACROSS_CORES = "distribute-cpus-across-cores"
BY_SOCKET = "align-by-socket"
BY_CACHE = "prefer-align-cpus-by-uncorecache"
STRICT = "strict-cpu-reservation"
_CLOSEST = "prefer-closest-numa-nodes"
_NODES_MAX = "max-allowable-numa-nodes"
_NODES_MAX_DEFAULT = 8


class _History(NamedTuple):
    """The minor releases in which an option appeared, became beta and became stable."""

    since: int
    beta: int = 99
    stable: int = 99


_OF_CPUS = {
    FULL_CORES: _History(0, 0, 33),
    ACROSS_NODES: _History(0, 33),
    BY_SOCKET: _History(0),
    ACROSS_CORES: _History(31),
    STRICT: _History(32, 33, 35),
    BY_CACHE: _History(32, 34, 36),
}
_OF_TOPOLOGY = {_CLOSEST: _History(0, 0, 32), _NODES_MAX: _History(31, 31, 35)}
_CONFLICTS = (
    (FULL_CORES, ACROSS_CORES),
    (ACROSS_NODES, ACROSS_CORES),
    (BY_CACHE, ACROSS_CORES),
    (BY_CACHE, ACROSS_NODES),
)


def of_cpu_manager(given: Mapping[str, str], features: FeatureGates, minor: int) -> frozenset[str]:
    """Return the options that are on. Raises ValueError."""
    for name in given:
        if stage := _hidden_stage("CPU", _OF_CPUS, name, features, minor):
            raise ValueError(f'CPU Manager Policy {stage}-level Options not enabled, but option "{name}" provided')
    enabled = frozenset(name for name in given if _is_on(given, name))
    for one, other in _CONFLICTS:
        if {one, other} <= enabled:
            raise ValueError(f"static policy options {one} and {other} can not be used at the same time")
    return enabled


def prefers_closest(given: Mapping[str, str], features: FeatureGates, minor: int, node_count: int) -> bool:
    """Check the topology manager's options, and return the one that changes its choices. Raises ValueError."""
    for name in given:
        if stage := _hidden_stage("Topology", _OF_TOPOLOGY, name, features, minor).lower():
            raise ValueError(f'topology manager policy {stage}-level options not enabled, but option "{name}" provided')
    try:
        nodes_max = go_integers.atoi(given.get(_NODES_MAX, str(_NODES_MAX_DEFAULT)))
    except ValueError as error:
        raise ValueError(f'unable to convert policy option to integer "{_NODES_MAX}": {error}') from None
    if nodes_max < _NODES_MAX_DEFAULT:
        raise ValueError(f'the minimum value of "{_NODES_MAX}" should not be less than {_NODES_MAX_DEFAULT}')
    if node_count > nodes_max:
        raise ValueError(f"unsupported on machines with more than {nodes_max} NUMA Nodes")
    return _is_on(given, _CLOSEST)


def _hidden_stage(manager: str, known: Mapping[str, _History], name: str, features: FeatureGates, minor: int) -> str:
    """Return `Alpha` or `Beta` if that stage's gate hides the option. Raises ValueError for an unknown option."""
    history = known.get(name)
    if history is None or minor < history.since:
        raise ValueError(f'unknown {manager} Manager Policy option: "{name}"')
    is_open = {
        ("CPU", "Alpha"): features["CPUManagerPolicyAlphaOptions"],
        ("CPU", "Beta"): features["CPUManagerPolicyBetaOptions"],
        ("Topology", "Alpha"): features["TopologyManagerPolicyAlphaOptions"],
        ("Topology", "Beta"): features["TopologyManagerPolicyBetaOptions"],
    }
    stage = "Beta" if minor >= history.beta else "Alpha"
    return "" if minor >= history.stable or is_open[manager, stage] else stage


def _is_on(given: Mapping[str, str], name: str) -> bool:
    try:
        return flags.parse_bool(given.get(name, "false"))
    except ValueError as error:
        raise ValueError(f'bad value for option "{name}": {error}') from None
