"""Pure: the RBAC objects that let a machine join (upstream: phases/bootstraptoken, uploadconfig and kubelet)."""

from kubette.apimachinery import k8s

_RBAC = "rbac.authorization.k8s.io"
BOOTSTRAP_GROUP = "system:bootstrappers:kubeadm:default-node-token"
NODES_GROUP = "system:nodes"
ADMINS_GROUP = "kubeadm:cluster-admins"
KUBELET_CLIENT = "kube-apiserver-kubelet-client"


def _subject(kind: str, name: str) -> k8s.Subject:
    return {"apiGroup": _RBAC, "kind": kind, "name": name}


def _cluster_binding(name: str, role: str, group: str) -> k8s.ClusterRoleBinding:
    return {
        "apiVersion": f"{_RBAC}/v1",
        "kind": "ClusterRoleBinding",
        "metadata": {"name": name},
        "roleRef": {"apiGroup": _RBAC, "kind": "ClusterRole", "name": role},
        "subjects": [_subject("Group", group)],
    }


def _readable(
    role_name: str, resource: str, name: str, subjects: list[k8s.Subject], namespace: str = "kube-system"
) -> list[k8s.KubeObject]:
    """Return the Role and the RoleBinding that let the subjects get one object."""
    role: k8s.Role = {
        "apiVersion": f"{_RBAC}/v1",
        "kind": "Role",
        "metadata": {"name": role_name, "namespace": namespace},
        "rules": [{"apiGroups": [""], "resourceNames": [name], "resources": [resource], "verbs": ["get"]}],
    }
    binding: k8s.RoleBinding = {
        "apiVersion": f"{_RBAC}/v1",
        "kind": "RoleBinding",
        "metadata": {"name": role_name, "namespace": namespace},
        "roleRef": {"apiGroup": _RBAC, "kind": "Role", "name": role_name},
        "subjects": subjects,
    }
    return [role, binding]


def cluster_admins() -> k8s.ClusterRoleBinding:
    """Return the binding that gives admin.conf its rights. Only super-admin.conf can create it."""
    return _cluster_binding(ADMINS_GROUP, "cluster-admin", ADMINS_GROUP)


def kubelet_client() -> k8s.ClusterRoleBinding:
    """Return the binding with which the API server may ask the kubelets for logs, exec and the like."""
    binding = _cluster_binding("kubeadm:apiserver-kubelet-client", "system:kubelet-api-admin", "")
    binding["subjects"] = [_subject("User", KUBELET_CLIENT)]
    return binding


def config_readers() -> list[k8s.KubeObject]:
    """Return the objects that let nodes and joining machines read `kubeadm-config` and `kubelet-config`."""
    groups = [_subject("Group", BOOTSTRAP_GROUP), _subject("Group", NODES_GROUP)]
    return [
        *_readable("kubeadm:nodes-kubeadm-config", "configmaps", "kubeadm-config", groups),
        *_readable("kubeadm:kubelet-config", "configmaps", "kubelet-config", [groups[1], groups[0]]),
    ]


def bootstrap() -> list[k8s.KubeObject]:
    """Return the objects that let a bootstrap token get a node's certificate, and let a node renew it."""
    anonymous = [_subject("User", "system:anonymous")]
    approver = "system:certificates.k8s.io:certificatesigningrequests:"
    get_nodes: k8s.ClusterRole = {
        "apiVersion": f"{_RBAC}/v1",
        "kind": "ClusterRole",
        "metadata": {"name": "kubeadm:get-nodes"},
        "rules": [{"apiGroups": [""], "resources": ["nodes"], "verbs": ["get"]}],
    }
    return [
        get_nodes,
        _cluster_binding("kubeadm:get-nodes", "kubeadm:get-nodes", BOOTSTRAP_GROUP),
        _cluster_binding("kubeadm:kubelet-bootstrap", "system:node-bootstrapper", BOOTSTRAP_GROUP),
        _cluster_binding("kubeadm:node-autoapprove-bootstrap", approver + "nodeclient", BOOTSTRAP_GROUP),
        _cluster_binding("kubeadm:node-autoapprove-certificate-rotation", approver + "selfnodeclient", NODES_GROUP),
        *_readable("kubeadm:bootstrap-signer-clusterinfo", "configmaps", "cluster-info", anonymous, "kube-public"),
    ]


def kubeadm_certs_readers() -> list[k8s.KubeObject]:
    """Return the objects that let joining control planes read the encrypted certificates."""
    return _readable("kubeadm:kubeadm-certs", "secrets", "kubeadm-certs", [_subject("Group", BOOTSTRAP_GROUP)])
