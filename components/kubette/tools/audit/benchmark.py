"""Pure: the checks of the CIS Kubernetes Benchmark v1.12, sections 1 to 5.1, with its numbers and our own wording.

The later sections are about workloads, not about the cluster.
"""

from kubette.tools.audit import file_checks, flag_checks, role_checks
from kubette.tools.audit.check import Check, by_hand
from kubette.tools.audit.facts import API_SERVER, CONTROLLER_MANAGER, ETCD, KUBELET, PROXY, SCHEDULER
from kubette.tools.audit.file_checks import mode, owner
from kubette.tools.audit.flag_checks import (
    absent,
    at_least,
    given,
    matching,
    strong_ciphers,
    switch,
    told,
    with_item,
    without_item,
)
from kubette.tools.audit.role_checks import any_of, right

NAME = "CIS Kubernetes Benchmark v1.12"
SECTIONS = {
    "1.1": "Files of the control plane",
    "1.2": "API server",
    "1.3": "Controller manager",
    "1.4": "Scheduler",
    "2": "etcd",
    "3": "Users and their record",
    "4.1": "Files of the nodes",
    "4.2": "kubelet",
    "4.3": "kube-proxy",
    "5.1": "Roles and service accounts",
}
_ON = "enable-admission-plugins"
_OFF = "disable-admission-plugins"
_NO_PROFILING = switch("profiling", False, default=True)
_NO_PROFILER = "upstream's program then serves profiles to authorized users; kubette's has no profiler"
_ROTATION = without_item("feature-gates", "RotateKubeletServerCertificate=false")
_LOOPBACK = r"127\.0\.0\.1|::1"
_SHARED_DISK = "the benchmark allows any suitable value, and all machines share your disk"
_OPENSSL = "without a list, the TLS library's default suites apply, including CBC suites"
_NO_SECRET = "it holds no secret"
_RBAC = "rbac.authorization.k8s.io"
_CERTIFICATES = "certificates.k8s.io"


def _private(numbers: tuple[str, str], what: str, purpose: str, **excuses: str) -> tuple[Check, Check]:
    return (
        Check(numbers[0], f"{what}: mode 600 at most", mode(purpose, 0o600, **excuses)),
        Check(numbers[1], f"{what}: owned by root", owner(purpose)),
    )


_CONTROL_PLANE_FILES = (
    *_private(("1.1.1", "1.1.2"), "Manifest or unit of the API server", f"{API_SERVER} start"),
    *_private(("1.1.3", "1.1.4"), "Manifest or unit of the controller manager", f"{CONTROLLER_MANAGER} start"),
    *_private(("1.1.5", "1.1.6"), "Manifest or unit of the scheduler", f"{SCHEDULER} start"),
    *_private(("1.1.7", "1.1.8"), "Manifest or unit of etcd", f"{ETCD} start"),
    *_private(
        ("1.1.9", "1.1.10"),
        "Configuration of the pod network",
        "cni",
        judgement="whether it holds a secret depends on the plugin",
    ),
    Check("1.1.11", "Data of etcd: mode 700 at most", mode("etcd data", 0o700)),
    Check("1.1.12", "Data of etcd: owned by a dedicated user", file_checks.etcd_owns_its_data),
    *_private(("1.1.13", "1.1.14"), "Kubeconfigs of administrators", "admin"),
    *_private(("1.1.15", "1.1.16"), "Kubeconfig of the scheduler", f"{SCHEDULER} kubeconfig"),
    *_private(("1.1.17", "1.1.18"), "Kubeconfig of the controller manager", f"{CONTROLLER_MANAGER} kubeconfig"),
    Check("1.1.19", "Certificates, keys and their directories: owned by root", owner("pki")),
    Check("1.1.20", "Certificates: mode 644 at most", mode("pki", 0o644, ".crt")),
    Check("1.1.21", "Keys: mode 600 at most", mode("keys", 0o600)),
)

_API_SERVER = (
    Check(
        "1.2.1",
        "Anonymous requests are refused",
        told(
            API_SERVER,
            switch("anonymous-auth", False, default=True),
            judgement="probes and kubeadm join make anonymous requests, and RBAC limits what they get",
        ),
    ),
    Check("1.2.2", "There is no file of static tokens", told(API_SERVER, absent("token-auth-file"))),
    Check(
        "1.2.3",
        "Services cannot claim external addresses",
        told(
            API_SERVER,
            with_item(_ON, "DenyServiceExternalIPs"),
            judgement="it would refuse every Service with externalIPs",
        ),
    ),
    Check(
        "1.2.4",
        "It presents a client certificate to kubelets",
        told(API_SERVER, given("kubelet-client-certificate"), given("kubelet-client-key")),
    ),
    Check(
        "1.2.5",
        "It verifies the certificates of kubelets",
        told(
            API_SERVER,
            given("kubelet-certificate-authority"),
            kubeadm="kubelets have self-signed certificates; set their serverTLSBootstrap first",
        ),
    ),
    Check(
        "1.2.6",
        "Not every request is allowed",
        told(API_SERVER, without_item("authorization-mode", "AlwaysAllow", default="AlwaysAllow", instead="Node,RBAC")),
    ),
    Check(
        "1.2.7",
        "Kubelets are authorized by what their node needs",
        told(API_SERVER, with_item("authorization-mode", "Node")),
    ),
    Check("1.2.8", "Roles decide", told(API_SERVER, with_item("authorization-mode", "RBAC"))),
    Check(
        "1.2.9",
        "Events have a rate limit",
        told(
            API_SERVER,
            with_item(_ON, "EventRateLimit"),
            judgement="it needs limits of your choice, in --admission-control-config-file",
        ),
    ),
    Check("1.2.10", "The plugin AlwaysAdmit is off", told(API_SERVER, without_item(_ON, "AlwaysAdmit"))),
    Check(
        "1.2.11",
        "Every start of a container pulls its image",
        told(
            API_SERVER,
            with_item(_ON, "AlwaysPullImages"),
            judgement="images that were loaded from archives could not be used",
        ),
    ),
    Check("1.2.12", "The plugin ServiceAccount is on", told(API_SERVER, without_item(_OFF, "ServiceAccount"))),
    Check("1.2.13", "The plugin NamespaceLifecycle is on", told(API_SERVER, without_item(_OFF, "NamespaceLifecycle"))),
    Check("1.2.14", "The plugin NodeRestriction is on", told(API_SERVER, with_item(_ON, "NodeRestriction"))),
    Check("1.2.15", "Profiling is off", told(API_SERVER, _NO_PROFILING, kubeadm=_NO_PROFILER)),
    Check(
        "1.2.16",
        "There is an audit log",
        told(API_SERVER, given("audit-log-path"), kubeadm="kubeadm does not set this, but kubette up does"),
    ),
    Check(
        "1.2.17",
        "Old audit logs are kept for 30 days",
        told(API_SERVER, at_least("audit-log-maxage", 30), judgement=_SHARED_DISK),
    ),
    Check(
        "1.2.18",
        "Ten old audit logs are kept",
        told(API_SERVER, at_least("audit-log-maxbackup", 10), judgement=_SHARED_DISK),
    ),
    Check(
        "1.2.19",
        "An audit log may grow to 100 MB",
        told(API_SERVER, at_least("audit-log-maxsize", 100), judgement=_SHARED_DISK),
    ),
    Check(
        "1.2.20",
        "Requests have a deadline",
        told(
            API_SERVER,
            matching("request-timeout", r"|.*[1-9].*", "60s"),
            judgement="the right timeout depends on your workloads",
        ),
    ),
    Check(
        "1.2.21",
        "A token stops working when its Secret is deleted",
        told(API_SERVER, switch("service-account-lookup", True, default=True)),
    ),
    Check("1.2.22", "Tokens are verified with a dedicated key", told(API_SERVER, given("service-account-key-file"))),
    Check(
        "1.2.23",
        "It presents a client certificate to etcd",
        told(API_SERVER, given("etcd-certfile"), given("etcd-keyfile")),
    ),
    Check(
        "1.2.24",
        "It has a configured serving certificate",
        told(API_SERVER, given("tls-cert-file"), given("tls-private-key-file")),
    ),
    Check("1.2.25", "It has a CA for client certificates", told(API_SERVER, given("client-ca-file"))),
    Check("1.2.26", "It verifies the certificate of etcd", told(API_SERVER, given("etcd-cafile"))),
    Check(
        "1.2.27",
        "Encryption at rest is configured",
        told(
            API_SERVER,
            given("encryption-provider-config"),
            judgement="kubeadm stores Secrets in the clear, and you would have to manage the key",
        ),
    ),
    Check("1.2.28", "Secrets are encrypted by a strong provider", flag_checks.secrets_are_encrypted),
    Check("1.2.29", "It allows only strong cipher suites", told(API_SERVER, strong_ciphers(), judgement=_OPENSSL)),
    Check(
        "1.2.30",
        "Tokens of pods are not extended",
        told(
            API_SERVER,
            switch("service-account-extend-token-expiration", False, default=True),
            kubeadm="the API server then extends them to a year",
        ),
    ),
)

_MANAGERS = (
    Check(
        "1.3.1",
        "Terminated pods are garbage-collected",
        told(
            CONTROLLER_MANAGER,
            given("terminated-pod-gc-threshold", "NUMBER"),
            judgement="the default keeps 12500 pods, which may suit you",
        ),
    ),
    Check("1.3.2", "Profiling is off", told(CONTROLLER_MANAGER, _NO_PROFILING, kubeadm=_NO_PROFILER)),
    Check(
        "1.3.3",
        "Each controller has its own account",
        told(CONTROLLER_MANAGER, switch("use-service-account-credentials", True, default=False)),
    ),
    Check(
        "1.3.4", "It has the key that signs tokens", told(CONTROLLER_MANAGER, given("service-account-private-key-file"))
    ),
    Check("1.3.5", "Pods get the API server's CA certificate", told(CONTROLLER_MANAGER, given("root-ca-file"))),
    Check("1.3.6", "Serving certificates of kubelets can be renewed", told(CONTROLLER_MANAGER, _ROTATION)),
    Check(
        "1.3.7",
        "It listens only on loopback",
        told(CONTROLLER_MANAGER, matching("bind-address", _LOOPBACK, "127.0.0.1")),
    ),
    Check("1.4.1", "Profiling is off", told(SCHEDULER, _NO_PROFILING, kubeadm=_NO_PROFILER)),
    Check("1.4.2", "It listens only on loopback", told(SCHEDULER, matching("bind-address", _LOOPBACK, "127.0.0.1"))),
)

_ETCD = (
    Check("2.1", "Client connections use TLS", told(ETCD, given("cert-file"), given("key-file"))),
    Check("2.2", "Clients must present a certificate", told(ETCD, switch("client-cert-auth", True, default=False))),
    Check(
        "2.3",
        "It generates no self-signed certificate for clients",
        told(ETCD, switch("auto-tls", False, default=False)),
    ),
    Check("2.4", "Members speak TLS", told(ETCD, given("peer-cert-file"), given("peer-key-file"))),
    Check("2.5", "Peers must present a certificate", told(ETCD, switch("peer-client-cert-auth", True, default=False))),
    Check(
        "2.6",
        "It generates no self-signed certificate for peers",
        told(ETCD, switch("peer-auto-tls", False, default=False)),
    ),
    Check("2.7", "It has its own CA", flag_checks.etcd_has_its_own_authority),
)

_LOG_IN = "give each person a short-lived credential, and grant permissions with a binding that you can delete"
_USERS = (
    Check(
        "3.1.1",
        "People use no client certificates",
        by_hand("a certificate cannot be revoked, and your kubeconfig has one", _LOG_IN),
    ),
    Check("3.1.2", "People use no tokens of service accounts", by_hand("who holds a token is not recorded", _LOG_IN)),
    Check("3.1.3", "People use no bootstrap tokens", by_hand("who holds a token is not recorded", _LOG_IN)),
    Check(
        "3.2.1",
        "There is an audit policy",
        told(API_SERVER, given("audit-policy-file"), kubeadm="kubeadm does not set this, but kubette up does"),
    ),
    Check(
        "3.2.2",
        "The audit policy records what matters",
        by_hand(
            "the policy of kubette up records changes, but no reads",
            "add a rule of level Metadata for reads of Secrets to the policy",
        ),
    ),
)

_NODES = (
    *_private(
        ("4.1.1", "4.1.2"),
        "Unit of the kubelet",
        f"{KUBELET} start",
        kubeadm=f"its package has that mode; {_NO_SECRET}",
    ),
    *_private(("4.1.3", "4.1.4"), "Kubeconfig of kube-proxy", f"{PROXY} kubeconfig"),
    *_private(("4.1.5", "4.1.6"), "Kubeconfig of the kubelet", f"{KUBELET} kubeconfig"),
    Check("4.1.7", "Client CA of the kubelet: mode 644 at most", mode("kubelet authority", 0o644)),
    Check("4.1.8", "Client CA of the kubelet: owned by root", owner("kubelet authority")),
    *_private(("4.1.9", "4.1.10"), "Configuration of the kubelet", f"{KUBELET} config", kubeadm=_NO_SECRET),
    Check("4.2.1", "Anonymous requests are refused", told(KUBELET, switch("anonymous-auth", False, default=False))),
    Check(
        "4.2.2",
        "Not every request is allowed",
        told(KUBELET, without_item("authorization-mode", "AlwaysAllow", instead="Webhook")),
    ),
    Check("4.2.3", "It has a CA for client certificates", told(KUBELET, given("client-ca-file"))),
    Check("4.2.4", "The read-only port is closed", told(KUBELET, matching("read-only-port", "0?", "0"))),
    Check(
        "4.2.5",
        "Idle streams are closed",
        told(KUBELET, matching("streaming-connection-idle-timeout", r"|.*[1-9].*", "4h")),
    ),
    Check(
        "4.2.6",
        "It may create its iptables chains",
        told(KUBELET, switch("make-iptables-util-chains", True, default=True)),
    ),
    Check(
        "4.2.7",
        "A node has the name of its machine",
        told(KUBELET, absent("hostname-override"), judgement="another name is fine if the certificates have it too"),
    ),
    Check("4.2.8", "Events are not dropped by a rate limit", told(KUBELET, at_least("event-qps", 0, default=50))),
    Check(
        "4.2.9",
        "It has a configured serving certificate",
        told(
            KUBELET,
            given("tls-cert-file"),
            given("tls-private-key-file"),
            judgement="it has a self-signed certificate, or requests one with serverTLSBootstrap",
        ),
    ),
    Check(
        "4.2.10",
        "It renews its client certificate",
        told(
            KUBELET,
            switch("rotate-certificates", True, default=False),
            unset="the benchmark requires this only of kubelets whose certificate came from a signing request",
        ),
    ),
    Check("4.2.11", "Its serving certificate can be renewed", told(KUBELET, _ROTATION)),
    Check("4.2.12", "It allows only strong cipher suites", told(KUBELET, strong_ciphers(), judgement=_OPENSSL)),
    Check(
        "4.2.13",
        "Pods have a limit of processes",
        told(KUBELET, matching("pod-max-pids", r"[1-9]\d*", "NUMBER"), judgement="the number depends on what you run"),
    ),
    Check(
        "4.2.14",
        "Containers get a seccomp filter by default",
        told(
            KUBELET,
            switch("seccomp-default", True, default=False),
            judgement="it is off in Kubernetes too, and may break workloads",
        ),
    ),
    Check(
        "4.3.1",
        "Metrics are on loopback alone",
        told(PROXY, matching("metrics-bind-address", rf"|\[?({_LOOPBACK})\]?(:\d+)?", "127.0.0.1:10249")),
    ),
)

_ROLES = (
    Check("5.1.1", "Few are cluster-admin", role_checks.administrators),
    Check("5.1.2", "Few read Secrets", right("get list watch", "", "secrets", "read Secrets")),
    Check("5.1.3", "Roles have no wildcards", role_checks.wildcards),
    Check("5.1.4", "Few create pods", right("create", "", "pods", "create pods")),
    Check("5.1.5", "The accounts named default are not used", role_checks.default_accounts),
    Check(
        "5.1.6",
        "Only pods that need a token have one",
        by_hand(
            "kubette cannot tell which programs use the API",
            "set automountServiceAccountToken: false in the pods that do not",
        ),
    ),
    Check("5.1.7", "The group system:masters is for emergencies", role_checks.masters),
    Check(
        "5.1.8",
        "Few subjects may bind, escalate or impersonate",
        any_of(
            right("bind escalate", _RBAC, "roles clusterroles", "grant permissions that it does not have"),
            right("impersonate", "", "users groups serviceaccounts", "impersonate"),
        ),
    ),
    Check(
        "5.1.9", "Few create persistent volumes", right("create", "", "persistentvolumes", "create PersistentVolumes")
    ),
    Check("5.1.10", "Few reach kubelets", right("get create", "", "nodes/proxy", "use the API of kubelets")),
    Check(
        "5.1.11",
        "Few approve certificates",
        right("update patch", _CERTIFICATES, "certificatesigningrequests/approval", "approve certificates"),
    ),
    Check(
        "5.1.12",
        "Few change webhooks",
        right(
            "create update patch delete",
            "admissionregistration.k8s.io",
            "validatingwebhookconfigurations mutatingwebhookconfigurations",
            "change admission webhooks",
        ),
    ),
    Check(
        "5.1.13", "Few create tokens", right("create", "", "serviceaccounts/token", "create tokens of service accounts")
    ),
)

CHECKS = (*_CONTROL_PLANE_FILES, *_API_SERVER, *_MANAGERS, *_ETCD, *_USERS, *_NODES, *_ROLES)
