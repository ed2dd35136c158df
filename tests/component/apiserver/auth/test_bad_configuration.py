"""A mistake stops the API server with upstream's message, to which ours adds the file and the line.

Upstream's API server gets the same mistakes, and must print the same messages.
"""

import contextlib
import json
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from harness.kube_api import api_in_process, apiserver
from kubette.component_base.run import StartupError

AUTHENTICATION = """\
apiVersion: apiserver.config.k8s.io/v1
kind: AuthenticationConfiguration
jwt:
- issuer:
    url: https://127.0.0.1:1
    audiences: [cli]
  claimMappings:
    username:
      claim: sub
      prefix: ""
"""
AUTHORIZATION = """\
apiVersion: apiserver.config.k8s.io/v1
kind: AuthorizationConfiguration
authorizers:
- type: RBAC
  name: rbac
- type: Webhook
  name: hook
  webhook:
    timeout: 3s
    subjectAccessReviewVersion: v1
    failurePolicy: Deny
    connectionInfo:
      type: KubeConfigFile
      kubeConfigFile: DIR/hook.kubeconfig
"""
KUBECONFIG = {
    "clusters": [{"name": "c", "cluster": {"server": "https://127.0.0.1:1"}}],
    "contexts": [{"name": "c", "context": {"cluster": "c", "user": "absent"}}],
    "current-context": "c",
}
OIDC = "--oidc-client-id=cli --oidc-issuer-url=https://127.0.0.1:1"


@dataclass(frozen=True)
class Mistake:
    """In the flags, `DIR/file` has the content."""

    flags: str
    message: str
    content: str = ""
    line: int = 0

    def command_line(self, directory: Path) -> list[str]:
        (directory / "hook.kubeconfig").write_text(json.dumps(KUBECONFIG))
        (directory / "file").write_text(self.content.replace("DIR", str(directory)))
        (directory / "audit.yaml").write_text("apiVersion: audit.k8s.io/v1\nkind: Policy\nrules: [{level: None}]")
        return self.flags.replace("DIR", str(directory)).split()

    def assert_told(self, said: str, directory: Path) -> None:
        assert self.message.replace("DIR", str(directory)) in said, said[-1500:]


def authentication(old: str, new: str, line: int, message: str) -> Mistake:
    assert old in AUTHENTICATION
    return Mistake("--authentication-config=DIR/file", message, AUTHENTICATION.replace(old, new), line)


def authorization(old: str, new: str, line: int, message: str) -> Mistake:
    assert old in AUTHORIZATION
    return Mistake("--authorization-config=DIR/file", message, AUTHORIZATION.replace(old, new), line)


def admission(plugin: str, configuration: str, message: str) -> Mistake:
    head = "apiVersion: apiserver.config.k8s.io/v1\nkind: AdmissionConfiguration\n"
    content = f"{head}plugins: [{{name: {plugin}, configuration: {{{configuration}}}}}]"
    return Mistake(f"--enable-admission-plugins={plugin} --admission-control-config-file=DIR/file", message, content)


def with_many_faults() -> Iterator[Mistake]:
    """Each paragraph of the file has a configuration, and below `---` all of its faults."""
    for paragraph in Path(__file__).with_name("faulty_configurations.txt").read_text().split("\n\n"):
        content, faults = paragraph.split("---\n")
        flag = "authentication" if "AuthenticationConfiguration" in content else "authorization"
        message = f"[{', '.join(faults.splitlines())}]"
        yield Mistake(f"--{flag}-config=DIR/file", message, f"apiVersion: apiserver.config.k8s.io/v1\n{content}")


BY_CLAIM = 'claim: sub\n      prefix: ""'
END = 'prefix: ""\n'
CONDITION = "Deny\n    matchConditionSubjectAccessReviewVersion: v1\n    matchConditions:\n    - expression: "
ABAC = "--authorization-mode=ABAC --authorization-policy-file=DIR/file"
OF_KIND = "apiVersion: apiserver.config.k8s.io/v1, kind:"
LIMITS = "apiVersion: eventratelimit.admission.k8s.io/v1alpha1, kind: Configuration, limits:"
MISTAKES = [
    admission("EventRateLimit", "limits: []", "Object 'Kind' is missing"),
    admission("EventRateLimit", f"{OF_KIND} Configuration", 'no kind "Configuration" is registered'),
    admission("EventRateLimit", LIMITS + " [{type: Odd, qps: 1, burst: 1}]", 'type: Unsupported value: "Odd"'),
    admission("EventRateLimit", LIMITS + " [{type: User, qps: 1, burst: 1, cacheSize: -1}]", "must not be negative"),
    admission("ResourceQuota", OF_KIND + " ResourceQuotaConfiguration, limitedResources: [{}]", "resource: Required"),
    admission("ResourceQuota", OF_KIND + " ResourceQuotaConfiguration, limitedResources: 1", "cannot unmarshal number"),
    admission(
        "MutatingAdmissionWebhook", OF_KIND + " WebhookAdmissionConfiguration, kubeConfigFile: a", "absolute file"
    ),
    Mistake("--enable-admission-plugins=Priority --disable-admission-plugins=Priority", "overlapped"),
    Mistake("--admission-control=Priority --disable-admission-plugins=Priority", "flags are mutually exclusive"),
    Mistake(ABAC, "couldn't get version/kind", "[]"),
    Mistake(ABAC, "json: cannot unmarshal", '{"user": 1}'),
    Mistake("--service-account-issuer=a --service-account-key-file=DIR/file", "valid RSA or ECDSA public keys", "text"),
    Mistake("--audit-policy-file=DIR/none", "loading audit policy file: failed to read file path"),
    *with_many_faults(),
    authentication("jwt:\n", "jwt:\n" + 64 * "- {}\n", 3, "jwt: Too many: 65: must have at most 64 items"),
    authentication("[cli]", "[cli]\n    egressSelectorType: cluster", 7, "egress lookup required with egress selector"),
    authorization("Deny", CONDITION + "a" + 64 * "\n    - {}", 13, "matchConditions: Too many: 65"),
    Mistake("--authorization-config=DIR/file", "at least one authorization mode must be defined"),
    Mistake("--oidc-client-id=cli", "oidc-issuer-url and oidc-client-id must be specified together when any oidc-*"),
    Mistake(f"{OIDC} --oidc-signing-algs=HS256", 'oidc: unsupported signing alg: "HS256"'),
    Mistake(f"{OIDC} --oidc-ca-file=DIR/none", "open DIR/none: no such file or directory"),
    Mistake(f"{OIDC} --oidc-ca-file=DIR/file", "data does not contain any valid RSA or ECDSA certificates", "text"),
    Mistake(f"{OIDC} --authentication-config=x", "authentication-config file and oidc-* flags are mutually exclusive"),
    Mistake(
        "--oidc-client-id=cli --oidc-issuer-url=http://127.0.0.1:1",
        'invalid authentication configuration: jwt[0].issuer.url: Invalid value: "http://127.0.0.1:1": URL scheme must',
    ),
    Mistake("--authentication-config=DIR/file", 'configuration from file "DIR/file": empty config data'),
    authentication("audiences", "audience", 6, 'strict decoding error: unknown field "jwt[0].issuer.audience"'),
    authentication(
        "[cli]", "cli", 6, "unmarshal string into Go struct field Issuer.jwt.issuer.audiences of type []str"
    ),
    authentication("io/v1", "io/v2", 1, 'no kind "AuthenticationConfiguration" is registered for version'),
    authentication("[cli]", "[]", 6, "audiences: Required value: at least one jwt[0].issuer.audiences is required"),
    authentication("[cli]", "[a, b]", 4, '"": audienceMatchPolicy must be MatchAny for multiple audiences'),
    authentication(END, "\n", 8, "jwt[0].claimMappings.username.prefix: Required value: prefix is required when claim"),
    authentication(BY_CLAIM, "expression: claims.email", 9, '"claims.email": claims.email_verified must be used in'),
    authentication(
        BY_CLAIM, "expression: claim.sub", 9, "compilation failed: ERROR: <input>:1:1: undeclared reference"
    ),
    authentication(END, END + "    extra: [{key: k8s.io/a, valueExpression: claims.a}]", 11, "reserved for Kubernetes"),
    authentication(END, END + "  claimValidationRules: [{expression: claims.ok}]", 11, ": must evaluate to bool"),
    authentication(END, END + "  userValidationRules: [{expression: user.name == ''}]", 11, "undefined field 'name'"),
    authentication(
        END,
        END + "anonymous: {conditions: [{path: /livez}]}",
        11,
        'anonymous.conditions: Invalid value: [{"Path":"/livez"}]: enabled should be set to true',
    ),
    Mistake(
        "--authentication-config=DIR/file --anonymous-auth=false",
        "anonymous: Forbidden: --anonymous-auth flag cannot be set when anonymous field is configured",
        AUTHENTICATION + "anonymous: {enabled: true}",
        11,
    ),
    Mistake("--authentication-token-webhook-config-file=DIR/none", "stat DIR/none: no such file or directory"),
    Mistake(
        "--authentication-token-webhook-config-file=DIR/hook.kubeconfig --authentication-token-webhook-version=v2",
        'unsupported authentication webhook version "v2", supported versions are "v1", "v1beta1"',
    ),
    Mistake("--authorization-config=x --authorization-mode=RBAC", "--authorization-config can not be specified when"),
    Mistake("--authorization-mode=ABAC", "authorization-mode ABAC's authorization policy file not passed"),
    Mistake("--authorization-mode=Webhook", "authorization-mode Webhook's authorization config file not passed"),
    Mistake("--authorization-mode=RBAC,RBAC", 'authorization-mode ["RBAC" "RBAC"] has mode specified more than once'),
    Mistake(
        "--authorization-mode=ABAC --authorization-policy-file=DIR/file",
        'error reading policy file DIR/file, line 2: {"user": : ',
        '# ok\n{"user": ',
    ),
    authorization("name: rbac", "name: roles", 5, "expected name rbac for authorizer RBAC instead of roles"),
    authorization(
        "RBAC",
        "Rbac",
        4,
        'type: Unsupported value: "Rbac": supported values: "ABAC", "AlwaysAllow", "AlwaysDeny", "Node", "RBAC", "Webh',
    ),
    authorization("3s", "1m", 9, 'authorizers[1].timeout: Invalid value: "1m0s": must be > 0s and <= 30s'),
    authorization("    failurePolicy: Deny\n", "", 8, "authorizers[1].failurePolicy: Required value"),
    authorization("hook.kubeconfig", "none", 14, '"DIR/none": error loading file: stat DIR/none: no such file or'),
    authorization("Deny", CONDITION + "request.user", 14, '"request.user": must evaluate to bool but got string'),
    Mistake(
        "--audit-webhook-config-file=x --audit-webhook-mode=fast", "invalid audit webhook mode fast, allowed modes"
    ),
    Mistake(
        "--audit-webhook-config-file=DIR/none --audit-policy-file=DIR/audit.yaml",
        "initializing audit webhook: stat DIR/none: no such file or directory",
    ),
    Mistake(
        "--audit-policy-file=DIR/file",
        'loading audit policy file: rules[1].level: Unsupported value: "Much"',
        "apiVersion: audit.k8s.io/v1\nkind: Policy\nrules:\n- level: None\n- level: Much",
        5,
    ),
    Mistake(
        "--audit-policy-file=DIR/file",
        "json: cannot unmarshal string into Go struct field GroupResources.",
        "apiVersion: audit.k8s.io/v1\nkind: Policy\nrules:\n- level: None\n  resources:\n  - resources: pods",
        6,
    ),
    Mistake(
        "--tls-cipher-suites=TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384",
        "error configuring http2: http2: TLSConfig.CipherSuites is missing an HTTP/2-required AES_128_GCM_SHA256",
    ),
    Mistake("--goaway-chance=0.5", "--goaway-chance can not be less than 0 or greater than 0.02"),
    Mistake("--shutdown-delay-duration=-1s", "--shutdown-delay-duration can not be negative value"),
    Mistake("--shutdown-watch-termination-grace-period=-1s", "if provided, can not be a negative value"),
    Mistake("--tls-cipher-suites=AES", "Cipher suite AES not supported or doesn't exist"),
    Mistake("--tls-min-version=TLS1.3", 'unknown tls version "TLS1.3"'),
]
each_mistake = pytest.mark.parametrize("mistake", MISTAKES, ids=lambda mistake: mistake.message[:50])


@each_mistake
async def test_a_mistake_stops_the_api_server(tmp_path: Path, mistake: Mistake) -> None:
    with pytest.raises(StartupError) as raised:
        async with api_in_process.serving(tmp_path, mistake.command_line(tmp_path)):
            pass
    mistake.assert_told(str(raised.value), tmp_path)
    if mistake.line:
        assert str(raised.value).endswith(f"({tmp_path}/file, line {mistake.line})")


@pytest.fixture(scope="module")
def etcd(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    with apiserver.running_etcd(tmp_path_factory.mktemp("etcd")) as url:
        yield url


@pytest.mark.needs("kube-apiserver", "etcd")
@each_mistake
def test_upstream_says_the_same(tmp_path: Path, etcd: str, mistake: Mistake) -> None:
    server = apiserver.start(tmp_path, etcd, mistake.command_line(tmp_path), apiserver.real())
    with contextlib.ExitStack() as stack:
        stack.callback(server.process.kill)
        assert server.process.wait(60) != 0
    mistake.assert_told(server.log().replace('\\"', '"').replace("\\\\", "\\"), tmp_path)
