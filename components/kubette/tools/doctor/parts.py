"""Pure: what depends on what in a cluster. `finding.examine` says nothing about a part whose prerequisite is broken.

A part names every prerequisite, and not only the nearest, because a failure need not spread. For example, the API
outlives one of three members of etcd, and containers outlive their kubelet. A part of one machine needs that machine's
other parts. A shared part needs them on every machine, unless its rule names fewer.
"""

from kubette.apimachinery import k8s, meta
from kubette.tools.doctor.facts import Machine
from kubette.tools.doctor.finding import Part

HOST = Part(is_live=False)  # the computer, and kubette's own commands
DISK = Part(is_shared=True)  # A full one can cause almost anything, and can even truncate a file that was just saved.
# With another cluster's data in etcd, each usual repair brings the cluster closer to running the other one's pods.
OWN_DATA = Part(DISK, is_shared=True)
POWER = Part(OWN_DATA)
PROCESSES = Part(OWN_DATA)  # those that have no part of their own
GATEWAY = Part(is_shared=True)
FILES = Part(DISK, OWN_DATA, is_live=False)  # They can be judged while nothing runs.
FOUNDING = Part(DISK, OWN_DATA, POWER, is_shared=True)  # A first control plane has been set up.

_MACHINE = (DISK, OWN_DATA, POWER, FOUNDING)
JOIN = Part(*_MACHINE)
RUNTIME = Part(*_MACHINE)
KUBELET = Part(*_MACHINE, JOIN, RUNTIME)
_STATIC_POD = (*_MACHINE, RUNTIME, KUBELET)

ETCD_PROCESS = Part(*_STATIC_POD)
PEERS = Part(*_STATIC_POD, ETCD_PROCESS)  # The members can connect to each other.
MEMBER = Part(*PEERS.needs)  # The process serves clients.
QUORUM = Part(DISK, OWN_DATA, FOUNDING, is_shared=True)
MEMBERSHIP = Part(*_STATIC_POD, ETCD_PROCESS, MEMBER, QUORUM, is_shared=True)
DATA = Part(DISK, OWN_DATA, QUORUM, is_shared=True)  # etcd has one set of data, and lets the API servers use it.

API_SERVER = Part(*_STATIC_POD, ETCD_PROCESS, MEMBER, QUORUM, DATA)
_SERVER = (*API_SERVER.needs, API_SERVER)
API = Part(*_SERVER, GATEWAY, is_shared=True)  # Some API server responds to the doctor.
BOOTSTRAP = Part(*_SERVER, API, is_shared=True)  # what `kubeadm init` stores once the API responds
CACHES = Part(DISK, OWN_DATA, QUORUM, DATA, is_shared=True)  # those of the API servers
WATCHES = Part(*CACHES.needs, CACHES, is_shared=True)  # those of their clients
ADMINISTRATOR = Part(*WATCHES.needs, API, BOOTSTRAP, is_shared=True)
_LISTED = (*ADMINISTRATOR.needs, FOUNDING, WATCHES, ADMINISTRATOR)  # Without these, the doctor's lists mean nothing.
OBJECTS = Part(*_LISTED, is_shared=True, is_live=False)  # what users have written
WEBHOOKS = Part(*_LISTED, is_shared=True)
AGGREGATED = Part(*_LISTED)  # one API that another server provides
LISTS = Part(*_LISTED, ETCD_PROCESS, MEMBER, API_SERVER, is_shared=True)
WRITES = Part(*LISTS.needs, LISTS, WEBHOOKS, is_shared=True)

ENDPOINT = Part(*_LISTED, POWER, GATEWAY, is_shared=True)  # The machines' way to the API servers.
_CLIENT = (*_LISTED, POWER, GATEWAY, ENDPOINT, ETCD_PROCESS, MEMBER, API_SERVER)
DISCOVERY = Part(*_CLIENT)  # A machine that has yet to join can reach the API.
KUBECONFIGS = Part(*_CLIENT, JOIN)
POD_CREDENTIALS = Part(*_CLIENT, RUNTIME, KUBELET)  # those of kube-proxy and DNS
REGISTRATION = Part(*_CLIENT, JOIN, RUNTIME, KUBELET)  # The kubelet can use the API.

MANAGER = Part(*_CLIENT, RUNTIME, KUBELET)
SCHEDULER = Part(*MANAGER.needs)
CONTROLLERS = Part(*MANAGER.needs, MANAGER, is_shared=True)  # One manager leads.
SCHEDULING = Part(*MANAGER.needs, SCHEDULER, is_shared=True)
PROGRESS = Part(*_LISTED, WRITES, WEBHOOKS, MANAGER, CONTROLLERS, is_shared=True)

POD_NETWORK = Part(*_LISTED, POWER, RUNTIME, KUBELET)
NODE = Part(*REGISTRATION.needs, REGISTRATION, POD_NETWORK)
STREAMS = Part(*REGISTRATION.needs, REGISTRATION)  # The API server can get logs from the kubelet.
PROXY = Part(*REGISTRATION.needs, REGISTRATION, POD_CREDENTIALS)
SERVICES = Part(*PROXY.needs, NODE, PROXY)
COREFILE = Part(*_LISTED, is_shared=True, is_live=False)
_NETWORK = (*_LISTED, POWER, RUNTIME, KUBELET, POD_NETWORK, NODE, POD_CREDENTIALS, PROXY)
DNS = Part(*_NETWORK, COREFILE, CONTROLLERS, SCHEDULING, is_shared=True)  # Its pods run.
LOOKUPS = Part(*DNS.needs, SERVICES, DNS, is_shared=True)
TRAFFIC = Part(*_NETWORK, COREFILE, DNS, is_shared=True)

PLACEMENT = Part(*_LISTED, SCHEDULING, is_shared=True)
POD = Part(*_LISTED, POWER, RUNTIME, KUBELET)  # the pods of one machine
WORKLOAD = Part(*_LISTED, CONTROLLERS, SCHEDULING)  # one object with a controller

OF_COMPONENT = {
    "containerd": RUNTIME,
    "kubelet": KUBELET,
    "etcd": ETCD_PROCESS,
    "kube-apiserver": API_SERVER,
    "kube-controller-manager": MANAGER,
    "kube-scheduler": SCHEDULER,
    "kube-proxy": PROXY,
}
OF_LEADER = {"kube-controller-manager": CONTROLLERS, "kube-scheduler": SCHEDULING}


def needed_by(pod: k8s.Pod) -> tuple[Part, ...]:
    """Return a pod's own prerequisites. Those of a network plugin or of kube-proxy must not wait for their own work."""
    if pod["spec"].get("hostNetwork"):
        return ()
    return (POD_NETWORK, PROXY, COREFILE) if meta.labels(pod).get("k8s-app") == "kube-dns" else (POD_NETWORK,)


def spoilt_by(*components: str) -> tuple[Part, ...]:
    """Return what a mistake in the settings of these components breaks. Any client may get to a bad API server."""
    own = tuple(OF_COMPONENT[name] for name in components if name in OF_COMPONENT)
    return (*own, API) if API_SERVER in own else own


def reading(machine: Machine, *paths: str) -> tuple[Part, ...]:
    """Return what a mistake in these files breaks."""
    return (KUBECONFIGS, *spoilt_by(*machine.readers(*paths)))
