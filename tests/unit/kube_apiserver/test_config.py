"""Flags: what contradicts itself is refused at once, all faults together."""

import pytest

from kubette.component_base.cli import flags
from kubette.component_base.run import StartupError
from kubette.kube_apiserver import config
from kubette.kube_apiserver.bootstrap.master_count import with_address
from kubette.program_options.kube_apiserver import options as apiserver_options

GOOD = ["--etcd-servers=http://127.0.0.1:2379", "--service-cluster-ip-range=10.96.0.0/12"]


def load(*argv: str) -> config.Config:
    return config.load(apiserver_options.flag_set().parse([*GOOD, *argv]))


@pytest.mark.parametrize(
    ("argv", "text"),
    [
        (["--authorization-mode=RBAC,Foo"], '"Foo" is not a valid mode'),
        (["--authorization-mode=RBAC,RBAC"], "more than once"),
        (["--service-cluster-ip-range=10.96.0.0/99"], "not a valid cidr"),
        (["--apiserver-count=0"], "--apiserver-count should be a positive number, but value '0' provided"),
        (["--tls-cert-file=x"], "must be specified together"),
        (["--storage-backend=etcd2"], "etcd3"),
        (["--client-ca-file=/nowhere"], "no such file"),
        (["--runtime-config=api/foo=true"], "unknown api groups"),
        (["--encryption-provider-config-automatic-reload"], "must be set with --encryption-provider-config"),
    ],
)
def test_faults_are_named(argv: list[str], text: str) -> None:
    with pytest.raises(StartupError, match=text):
        load(*argv)


@pytest.mark.parametrize(
    ("flag", "good", "bad"),
    [
        ("secure-port", "65535", "65536"),
        ("endpoint-reconciler-type", "master-count", "odd"),
        ("max-requests-inflight", "0", "-1"),
        ("max-mutating-requests-inflight", "0", "-1"),
        ("request-timeout", "0s", "-1s"),
        ("kubernetes-service-node-port", "32767", "32768"),
        ("service-cluster-ip-range", "10.0.0.0/29", "10.0.0.0/30"),
        ("service-cluster-ip-range", "10.0.0.0/24,fd00::/112", "10.0.0.0/24,10.1.0.0/24"),
        ("service-cluster-ip-range", "fd00::/112,10.0.0.0/24", "fd00::/112,10.0.0.0/24,10.1.0.0/24"),
        ("advertise-address", "192.0.2.1", "2001:db8::1"),
        ("cors-allowed-origins", "//a$", "//a"),
        ("cors-allowed-origins", "^a$", "^(a$"),
        ("strict-transport-security-directives", "preload", "odd"),
    ],
)
def test_a_flag_is_taken_only_within_its_limits(flag: str, good: str, bad: str) -> None:
    assert load("--bind-address=192.0.2.1", f"--{flag}={good}").advertise_address == "192.0.2.1"
    with pytest.raises(StartupError):
        load(f"--{flag}={bad}")


def test_odd_settings_that_upstream_accepts_are_taken() -> None:
    load("--event-ttl=0", "--kubelet-client-key=key", "--proxy-client-key-file=key")
    load("--endpoint-reconciler-type=none", "--advertise-address=2001:db8::1")


def test_with_master_count_a_server_drops_the_addresses_after_its_own() -> None:
    assert with_address(["a"], "b", 3) == ["a", "b"]
    assert with_address(["a", "c", "d"], "b", 3) == ["a", "b", "d"]
    assert with_address(["a", "b", "c"], "c", 2) == ["b", "c"]


def test_a_flag_that_is_not_implemented_is_refused() -> None:
    with pytest.raises(flags.FlagError, match="not supported by kubette: there is no tracing"):
        load("--tracing-config-file=x")


def test_the_number_of_api_servers_is_deprecated() -> None:
    warnings = apiserver_options.flag_set().parse([*GOOD, "--apiserver-count=3"]).warnings
    assert warnings == [
        (
            "Flag --apiserver-count has been deprecated, apiserver-count is deprecated and will be removed in "
            "a future version."
        )
    ]


def test_a_group_version_can_be_switched_off() -> None:
    assert load("--runtime-config=batch/v1=false,api/all=true").disabled_group_versions == {"batch/v1"}


def test_the_range_of_services_may_be_written_with_an_address_in_it() -> None:
    assert str(load("--service-cluster-ip-range=10.96.0.1/12").service_range) == "10.96.0.0/12"


def test_flags_that_upstream_has_removed_are_taken_with_its_words() -> None:
    known = apiserver_options.flag_set()
    options = known.parse(
        [
            *GOOD,
            "--kubelet-https=true",
            "--enable-swagger-ui=true",
            "--experimental-encryption-provider-config=x",
            "--runtime-config=api/all",
        ]
    )
    assert options.warnings == [
        (
            "Flag --kubelet-https has been deprecated, API Server connections to kubelets always use https. This flag "
            "will be removed in 1.22."
        ),
        "Flag --enable-swagger-ui has been deprecated, swagger 1.2 support has been removed",
        "Flag --experimental-encryption-provider-config has been deprecated, use --encryption-provider-config.",
    ]
    assert options.encryption_provider_config == "x"
    assert config.load(options).disabled_group_versions == frozenset()
    assert "kubelet-https" not in known.usage()
