"""The packages of a machine: `apt`, `apt-get`, `apt-cache` and `apt-mark` for kubeadm, kubelet, kubectl, cri-tools and
kubernetes-cni.

What pkgs.k8s.io would serve for a minor line comes from the list of releases (`repository`); which lines a machine
sees, its own /etc/apt/sources.list.d says; what is installed and held is in /var/lib/dpkg/status, in dpkg's own format,
so that the host's `dpkg -l` reads it too. It also lists the host's packages (`host_packages`), and those that the
user installs from files, which the real dpkg handles.

A package's content is one file that says which release its program runs as (see `component_base.version`).
"""
