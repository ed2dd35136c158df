"""Feature gates: what a release has, what may be set, and in which words the rest is refused."""

import pytest

from kubette.component_base import feature_gates
from kubette.component_base.cli.flags import FlagError, FlagSet
from kubette.component_base.feature_gates import FeatureGates
from kubette.component_base.monitoring.metrics import Registry


def flags(release: str) -> FlagSet:
    made = FlagSet("kube-scheduler")
    feature_gates.add_flag(made, release)
    return made


def test_a_feature_is_off_while_it_is_alpha_and_on_from_the_first_beta_of_its_minor() -> None:
    releases = ("v1.33.4", "v1.34.0-alpha.3", "v1.34.0-beta.0", "v1.34.0")
    assert [FeatureGates(release)["PodObservedGenerationTracking"] for release in releases] == [
        False,
        False,
        True,
        True,
    ]
    assert not FeatureGates("v1.31.0")["ReduceDefaultCrashLoopBackOffDecay"]  # nobody had heard of it


def test_a_feature_is_set_by_name_or_with_all_of_its_stage() -> None:
    assert FeatureGates("v1.37.1", {"ReduceDefaultCrashLoopBackOffDecay": True})["ReduceDefaultCrashLoopBackOffDecay"]
    several = FeatureGates("v1.37.1", {"AllAlpha": True, "AllBeta": False, "WatchList": True})
    assert several["ReduceDefaultCrashLoopBackOffDecay"]
    assert several["WatchList"]
    assert not several["MaxUnavailableStatefulSet"]
    assert several["KubeletFineGrainedAuthz"]  # stable


@pytest.mark.parametrize(
    ("release", "given", "reason"),
    [
        ("v1.37.1", "NoSuchThing=true", "unrecognized feature gate: NoSuchThing"),
        ("v1.31.0", "KubeletFineGrainedAuthz=true", "unrecognized feature gate: KubeletFineGrainedAuthz"),
        (
            "v1.37.1",
            "KubeletFineGrainedAuthz=false",
            "cannot set feature gate KubeletFineGrainedAuthz to false, feature is locked to true",
        ),
        ("v1.37.1", "WatchList", "missing bool value for WatchList"),
        (
            "v1.37.1",
            "WatchList=on",
            'invalid value of WatchList=on, err: strconv.ParseBool: parsing "on": invalid syntax',
        ),
    ],
)
def test_what_cannot_be_set_is_refused_in_upstreams_words(release: str, given: str, reason: str) -> None:
    with pytest.raises(FlagError) as refused:
        flags(release).parse([f"--feature-gates={given}"])
    assert str(refused.value) == f'invalid argument "{given}" for "--feature-gates" flag: {reason}'


def test_the_flag_may_be_repeated_and_its_help_has_what_can_be_set() -> None:
    made = flags("v1.37.1")
    parsed = made.parse(
        ["--feature-gates=WatchList=false,AllAlpha=true", "--feature-gates", "kube:MaxUnavailableStatefulSet=false"]
    )
    assert parsed.feature_gates == {"WatchList": False, "AllAlpha": True, "MaxUnavailableStatefulSet": False}
    shown = made.usage()
    assert "ReduceDefaultCrashLoopBackOffDecay=true|false (ALPHA - default=false)" in shown
    assert "WatchList=true|false (BETA - default=true)" in shown
    assert "KubeletFineGrainedAuthz" not in shown


def test_a_metric_has_stage_and_value() -> None:
    registry = Registry()
    FeatureGates("v1.37.1", {"WatchList": False}).show(registry)
    shown = registry.render()
    assert 'kubernetes_feature_enabled{name="WatchList",stage="BETA"} 0\n' in shown
    assert 'kubernetes_feature_enabled{name="KubeletFineGrainedAuthz",stage=""} 1\n' in shown
