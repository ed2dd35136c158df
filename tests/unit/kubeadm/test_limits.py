"""Both sides of the limits of a configuration's values."""

from kubette.kubeadm.configuration import documents, feature_gates, timeouts
from kubette.kubeadm.configuration.config import ConfigError

MANAGER = "networking: {podSubnet: 10.0.0.0/25}\ncontrollerManager: {extraArgs: [{name: %s}]}"
# Each row has a document, a good and a bad value for it, and the complaint.
CLUSTER = [
    ("networking: {dnsDomain: %s}", "a.test", "a_", "networking.dnsDomain"),
    ("certificatesDir: %s", "/a", "a", "not absolute"),
    ("etcd: {local: {dataDir: %s}}", "/a", "a", "not absolute"),
    ("imageRepository: %s", "a/b", "a//b", "invalid image repository"),
    ("controlPlaneEndpoint: a:%s", 65535, 65536, "must be a valid number"),
    ("controlPlaneEndpoint: a:%s", 1, 0, "must be a valid number"),
    ("controlPlaneEndpoint: '%s'", "[2001:db8::1]:1", "a_b", "valid IP address"),
    ("networking: {serviceSubnet: 10.0.0.0/%s}", 12, 11, "the mask must be >= 12"),
    ("networking: {serviceSubnet: 10.0.0.0/%s}", 28, 29, "too small"),
    ("networking: {serviceSubnet: '10.0.0.0/16,%s'}", "fd00::/108", "10.1.0.0/16", "from each family"),
    ("networking: {podSubnet: 10.0.0.0/%s}", 24, 25, "smaller than the size of node subnet"),
    ("networking: {podSubnet: 10.0.0.0/%s}", 8, 7, "greater than 16"),
    ("networking: {podSubnet: 'fd00::/%s'}", 64, 65, "with mask 64"),
    (MANAGER % "node-cidr-mask-size, value: '%s'", 25, 23, "with mask 23"),
    (MANAGER % "node-cidr-mask-size-ipv4, value: '%s'", 25, 23, "with mask 23"),
    (MANAGER % "allocate-node-cidrs, value: '%s'", "false", "true", "with mask 24"),
    ("apiServer: {certSANs: ['*.a.test', '%s']}", "fd00::1", "a.*", "altname is not"),
    ("etcd: {local: {peerCertSANs: [%s]}}", "a", "a_", "etcd.local.peerCertSANs"),
    ("etcd: {external: {endpoints: [%s]}}", "'http://a'", "a", "without scheme"),
    ("etcd: {external: {caFile: /a, endpoints: [%s]}}", "'https://a'", "", "at least one endpoint"),
    ("etcd: {external: {caFile: /a, endpoints: ['%s://a']}}", "https", "http", "HTTPS scheme"),
    ("etcd: {external: {endpoints: ['%s']}}", "a.test:2379", "http://a:x", 'invalid port ":x" after host'),
    ("etcd: {external: {endpoints: ['%s']}}", "unix:///a", "http://[::1", "missing ']' in host"),
    ("networking: {serviceSubnet: %s}", "010.0.0.0/16", "10.0.0.0/255.255.0.0", "couldn't parse subnet"),
    ("controlPlaneEndpoint: '%s'", "[fe80::1]:1", "[fe80::1%lo]:1", "valid IP address"),
    ("certificateValidityPeriod: %s", "1s", "0s", "positive duration"),
    ("kubernetesVersion: v1.%s.0", 30, 29, "version >= 1.30.0"),
    ("kubernetesVersion: v1.%s.0\nfeatureGates: {EtcdLearnerMode: true}", 32, 33, "not a valid feature name"),
    ("kubernetesVersion: v1.%s.0\nfeatureGates: {NodeLocalCRISocket: true}", 32, 31, "not a valid feature name"),
]
INIT = [
    ("bootstrapTokens: [{groups: ['system:bootstrappers:a'], usages: [%s]}]", "authentication", "signing", "unless"),
    ("bootstrapTokens: [{expires: '2030-01-01T00:00:00Z', %s: 1h}]", "description", "ttl", "mutually exclusive"),
]
JOIN = [("caCertPath: %s", "/a.crt", "a.crt", "absolute path"), ("caCertPath: %s", "/a.crt", "/a.pem", "absolute path")]


def complaint(kind, text):
    try:
        documents.load(f"apiVersion: kubeadm.k8s.io/v1beta4\nkind: {kind}Configuration\n{text}").cluster()
    except ConfigError as error:
        return str(error)
    return ""


def test_a_value_is_accepted_up_to_its_limit():
    for kind, rows in (("Cluster", CLUSTER), ("Init", INIT), ("Join", JOIN)):
        for text, good, bad, reason in rows:
            assert complaint(kind, text % good) == ""
            assert reason in complaint(kind, text % bad)


def test_a_timeout_may_be_zero():
    assert timeouts.seconds({"discovery": "0s"})["discovery"] == 0


def test_a_feature_is_on_by_default_from_its_beta_on():
    for minor in range(30, 38):
        for line in feature_gates.explained(minor).splitlines()[1:]:
            assert ("default=false" in line) == ("ALPHA" in line or "DEPRECATED" in line), line
