"""The packages of a machine: `apt`, `apt-get`, `apt-cache` and `apt-mark` for kubeadm, kubelet, kubectl, cri-tools and
kubernetes-cni.

The packages that pkgs.k8s.io would serve for a minor version come from the list of releases (`repository`). A machine's
/etc/apt/sources.list.d says which minor versions it sees. /var/lib/dpkg/status records what is installed and held, in
dpkg's own format, so that the host's `dpkg -l` can read it. That file also lists the host's packages (`host_packages`),
and those that the user installs from files, which the real dpkg handles.

A package's content is one file that says which release its program runs as (see `component_base.version`).
"""
