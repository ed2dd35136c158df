# Prepares a new server for kubeadm, before its first boot: install.sh NAME ADDRESS
set -euo pipefail
cd "$(dirname "$0")"

echo "$1" >/etc/hostname
systemd-id128 new >/etc/machine-id
rm -f /etc/resolv.conf /var/lib/dbus/machine-id
# Nothing listens there, so the lookup of an outside name fails at once, also in a pod.
echo "nameserver $2" >/etc/resolv.conf
echo "127.0.0.1 localhost loadbalancer" | cat - hosts >/etc/hosts
echo "net.ipv4.ip_forward = 1" >/etc/sysctl.d/kubernetes.conf
echo "ReadKMsg=no" >>/etc/systemd/journald.conf

rm /etc/ssh/ssh_host_*
install --mode=600 host_key /etc/ssh/ssh_host_ed25519_key
install --mode=644 known_hosts /etc/ssh/ssh_known_hosts
install -D --mode=600 key /root/.ssh/id_ed25519
install --mode=600 key.pub /root/.ssh/authorized_keys

mkdir -p /opt/cni /etc/cni/net.d /etc/kubernetes/manifests
ln -s /usr/lib/cni /opt/cni/bin
pause=$(grep /pause: /usr/share/kubernetes-images)
cat >/etc/containerd/config.toml <<END
version = 2

[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "$pause"
# AppArmor's profiles would be the host's, and the host may forbid a lower OOM score.
disable_apparmor = true
restrict_oom_score_adj = true

[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
runtime_type = "io.containerd.runc.v2"
options = { SystemdCgroup = true }
END

cat >/etc/haproxy/haproxy.cfg <<END
global
    maxconn 1000

listen kube-apiserver
    bind :8443
    timeout connect 2s
    timeout client 4h
    timeout server 4h
    option redispatch 1
    default-server check inter 1s rise 1 fall 2 on-marked-down shutdown-sessions
$(awk '{ print "    server", $2, $1 ":6443" }' hosts)
END

install pod_network.py /usr/local/sbin/pod-network
install --mode=644 ./*.service /usr/lib/systemd/system
systemctl --quiet --root=/ enable kubelet
# Debian's etcd would take the ports of kubeadm's.
rm -rf /etc/systemd/system/{multi-user.target.wants/etcd.service,timers.target.wants} /var/lib/etcd
systemctl --quiet --root=/ mask getty.target systemd-binfmt.service proc-sys-fs-binfmt_misc.{automount,mount}
# /tmp stays on the disk, so that large files there take none of the host's memory.
systemctl --quiet --root=/ mask tmp.mount
rm -r "$PWD"
