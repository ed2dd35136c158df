"""The flags that most Kubernetes components share."""

from kubette.component_base import feature_gates, version
from kubette.component_base.cli import flags, option, profiling


def _add_feature_gates(flag_set: flags.FlagSet, name: str) -> None:
    feature_gates.add_flag(flag_set, version.git_version())


def _add_profiling(flag_set: flags.FlagSet, name: str) -> None:
    profiling.add_flag(flag_set)


def know_upstream_flags(flag_set: flags.FlagSet, minor: int | None = None) -> flags.FlagSet:
    """Make a component's flag set know every flag of the release, which by default is that of this process."""

    def undeclared() -> list[flags.Flag]:
        from kubette.component_base.upstream import known_flags

        return known_flags.stand_ins(flag_set.program, minor or version.minor())

    flag_set.takes_underscores = True
    flag_set.undeclared = undeclared
    return flag_set


class ComponentOptions(flags.Options):
    """The flags of the API server, the controller manager, the scheduler and kube-proxy alike."""

    feature_gates: dict[str, bool] = option.added_by(_add_feature_gates)
    logging_format: str = option.logging_format()
    v: int = option.verbosity()


class ProfilingOptions(flags.Options):
    """The profiling flag of the control plane's components."""

    profiling: bool = option.added_by(_add_profiling)
