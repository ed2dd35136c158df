"""The packages of a machine: kubeadm, kubelet, kubectl, cri-tools and kubernetes-cni, beside those of the host.

The packages that pkgs.k8s.io would serve for a minor version come from the list of releases (`repository`). A machine's
/etc/apt/sources.list.d says which minor versions it sees. /var/lib/dpkg/status records what is installed and held. That
file also lists the host's packages (`host_packages`).

Where the host has apt, the real apt and dpkg do the work (`real_apt`), and so does every program that uses libapt. They
get the repository's files (`repository_files`) from a method of ours (`apt_method`). On other hosts, and where /usr/bin
is read-only, our own commands (`apt`) work on the same database.

One program serves all releases. So a package has a file that says which release its program runs as (see
`component_base.version`).
"""
