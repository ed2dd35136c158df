title: What could be installed
rows: [U12, U13]
styles: [kubeadm]
task: |
  On the control plane, point apt at the packages of Kubernetes v1.36 (only in
  /etc/apt/sources.list.d/kubernetes.list), and write the newest version of kubeadm that it offers into
  /opt/kubeadm-version.txt, for example 1.36.0-1.1. Install nothing.
hints:
- The line of sources.list names the minor version in its address.
- After a change of the sources, apt update; apt-cache madison kubeadm lists what there is, newest first.
setup: |
  keep /etc/apt/sources.list.d/kubernetes.list
  rm -f /opt/kubeadm-version.txt
check:
- run: grep -q '/v1.36/deb' /etc/apt/sources.list.d/kubernetes.list
  missing: the source of the packages is not that of v1.36
- run: grep -q '^1\.36\.[0-9]*-1\.1$' /opt/kubeadm-version.txt && test "$(cat /opt/kubeadm-version.txt)" = "$(apt-cache madison kubeadm | head -1 | cut -d'|' -f2 | tr -d ' ')"
  missing: /opt/kubeadm-version.txt does not have the newest version offered
solve: |
  sed -i 's#/v1\.[0-9]*/deb#/v1.36/deb#' /etc/apt/sources.list.d/kubernetes.list
  apt update
  apt-cache madison kubeadm | head -1 | cut -d'|' -f2 | tr -d ' ' > /opt/kubeadm-version.txt
reset: |
  rm -f /opt/kubeadm-version.txt
  put_back
  apt update
