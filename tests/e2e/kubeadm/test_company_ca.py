"""Clusters whose CA is an intermediate one of a company, and one whose clients depend on a CA that has expired."""

import pytest

from harness.clusters import doctor_visits

pytestmark = [pytest.mark.needs("openssl"), pytest.mark.batch, pytest.mark.timeout(1200)]

CONTROL_PLANES = ("controlplane", "controlplane02", "controlplane03")
ENDPOINT = "192.168.56.10:6443"
COMMAND_S = 400
# The root stays with the company. The intermediate's key identifier is not derived in kubeadm's way.
MAKE_INTERMEDIATE = """set -e; mkdir -p /etc/kubernetes/pki; cd /etc/kubernetes/pki
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=company -keyout /root/company.key -out /root/company.crt
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=clusters -CA /root/company.crt -CAkey /root/company.key \
  -addext subjectKeyIdentifier=01:02:03 -keyout ca.key -out ca.crt"""
SIGN_REQUESTS = """set -e; cd /etc/kubernetes
for request in $(find . -name '*.csr'); do
  case $request in *etcd*) ca=pki/etcd/ca ;; *front-proxy*) ca=pki/front-proxy-ca ;; *) ca=pki/ca ;; esac
  openssl x509 -req -in $request -copy_extensions copy -CA $ca.crt -CAkey $ca.key -out ${request%.csr}.crt
  rm $request
done
for file in *.conf; do
  export KUBECONFIG=$file
  kubectl config set-cluster kubernetes --certificate-authority=pki/ca.crt --embed-certs
  user=$(kubectl config view -o 'jsonpath={.users[0].name}')
  kubectl config set-credentials $user --client-certificate=$file.crt --embed-certs
  rm $file.crt
done
rm pki/ca.key"""
CONFIGURATION = f"""cat >/root/config.yaml <<END
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
controlPlaneEndpoint: {ENDPOINT}
networking: {{podSubnet: 10.244.0.0/16}}
END"""
SHARED_FILES = "ca.crt ca.key front-proxy-ca.crt front-proxy-ca.key etcd/ca.crt etcd/ca.key sa.key sa.pub"
KUBECTL = "kubectl --kubeconfig=/etc/kubernetes/admin.conf"


def join_command(cluster):
    return cluster.typed("controlplane", "kubeadm token create --print-join-command 2>/dev/null").strip()


def check_before_and_after_a_restart(cluster, nodes):
    for is_restarted in (False, True):
        if is_restarted:
            cluster("down")
            cluster.up()
        cluster.kubeconfig.write_text(cluster("kubeconfig"))
        for node in nodes:
            cluster.kubectl.wait("create", f"node/{node}", timeout_s=120)
        cluster.kubectl.wait("condition=Ready", "node", "--all", timeout_s=120)
        doctor_visits.wait_healthy(cluster)
        assert cluster.kubectl("logs", "-n", "kube-system", f"kube-scheduler-{CONTROL_PLANES[0]}")


def test_kubeadm_makes_a_cluster_with_an_intermediate_ca(scratch_cluster):
    cluster = scratch_cluster("firm")
    cluster.up("--machines-only", "--workers=1")
    cluster.typed("controlplane", f"{MAKE_INTERMEDIATE}; kubeadm init --pod-network-cidr=10.244.0.0/16", COMMAND_S)
    cluster.typed("node01", join_command(cluster), COMMAND_S)
    check_before_and_after_a_restart(cluster, ["controlplane", "node01"])
    # OpenSSL is stricter than Go about key identifiers, and users' scripts call curl.
    pki = "/etc/kubernetes/pki"
    cluster.typed(
        "controlplane", f"openssl verify -CAfile /root/company.crt -untrusted {pki}/ca.crt {pki}/apiserver.crt"
    )


@pytest.mark.long
def test_three_control_planes_run_with_an_external_intermediate_ca(scratch_cluster):
    cluster = scratch_cluster("external")
    cluster.up("--machines-only", "--control-planes=3", "--workers=0")
    phases = "; ".join(f"kubeadm init phase certs {name}" for name in ("etcd-ca", "front-proxy-ca", "sa"))
    cluster.typed("controlplane", f"{MAKE_INTERMEDIATE}; {phases}")
    for machine in CONTROL_PLANES[1:]:
        copy = f"tar c -C /etc/kubernetes/pki {SHARED_FILES} | ssh {machine} 'mkdir -p $0 && tar x -C $0'"
        cluster.typed("controlplane", copy.replace("$0", "/etc/kubernetes/pki"))
    for machine in CONTROL_PLANES:
        cluster.typed(machine, f"{CONFIGURATION}\nkubeadm certs generate-csr --config=/root/config.yaml")
        cluster.typed(machine, SIGN_REQUESTS, COMMAND_S)
    init = "kubeadm init --config=/root/config.yaml"
    assert "can't use upload-certs with an external CA" in cluster.refused("controlplane", f"{init} --upload-certs")
    assert "External CA mode: Using user provided admin.conf" in cluster.typed("controlplane", init, COMMAND_S)
    for machine in CONTROL_PLANES[1:]:
        # Nobody in the cluster can sign a kubelet's request, so each kubelet keeps the certificate that it was given.
        flags = "--control-plane --ignore-preflight-errors=FileAvailable--etc-kubernetes-kubelet.conf"
        cluster.typed(machine, f"{join_command(cluster)} {flags}", COMMAND_S)
    check_before_and_after_a_restart(cluster, CONTROL_PLANES)


def test_the_client_of_an_expired_ca_is_refused_until_the_ca_is_renewed(scratch_cluster):
    cluster = scratch_cluster("expired")
    cluster.boot_prepared(workers=1)
    trust_with_days = """set -e; cd /root; [ -e kubernetes.crt ] || cp /etc/kubernetes/pki/ca.crt kubernetes.crt
    printf 'basicConstraints=critical,CA:TRUE' >extensions
    openssl req -new -key staff.key -subj /CN=staff |
      openssl x509 -req -key staff.key -days {} -extfile extensions >staff.crt
    cat kubernetes.crt staff.crt >/etc/kubernetes/pki/ca.crt"""
    answers = """cd /root; until [ "$(curl -s -o /dev/null -w '%{{http_code}}' --cacert kubernetes.crt --cert jane.crt \
    --key jane.key https://192.168.56.11:{})" = {} ]; do sleep 0.2; done"""
    cluster.typed("controlplane", f"openssl genrsa -out /root/staff.key; {trust_with_days.format(-1)}")
    cluster.typed(
        "controlplane",
        """cd /root; openssl req -newkey rsa:2048 -nodes -subj /CN=jane/O=system:masters -keyout jane.key |
        openssl x509 -req -CA staff.crt -CAkey staff.key -out jane.crt""",
    )

    def is_named(findings):
        cluster.typed("controlplane", answers.format("6443/api", 401))
        return "the CA CN=staff in this file expired" in str(findings)

    doctor_visits.wait_for(cluster, is_named)
    cluster.typed("controlplane", answers.format("10250/pods --insecure", 401))
    # The API server and the kubelet follow the file, as upstream's do.
    cluster.typed("controlplane", trust_with_days.format(30))
    for address in ("6443/api", "10250/pods --insecure"):
        cluster.typed("controlplane", answers.format(address, 200))
    doctor_visits.wait_healthy(cluster)
