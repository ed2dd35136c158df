"""Stories about objects that name missing objects."""

from unit.tools.doctor.breaks import both, listed, spec
from unit.tools.doctor.healthy import obj


def ingress(service="web", port=80, **fields):
    path = {"backend": {"service": {"name": service, "port": {"number": port}}}}
    whole = {"ingressClassName": "traefik", "rules": [{"http": {"paths": [path]}}], **fields}
    return both(listed("ingressclasses", obj("traefik")), listed("ingresses", obj("shop", "default", spec=whole)))


def binding(role="view", account="default"):
    fields = {
        "roleRef": {"kind": "ClusterRole", "name": role},
        "subjects": [{"kind": "ServiceAccount", "name": account}],
    }
    return both(listed("clusterroles", obj("view")), listed("rolebindings", obj("read", "default", **fields)))


def role(group, resource):
    return listed("roles", obj("read", "default", rules=[{"apiGroups": [group], "resources": [resource]}]))


def mounted(sub_path):
    main = {"name": "main", "volumeMounts": [{"name": "v", "mountPath": "/a", "subPath": sub_path}]}
    volumes = [{"name": "v", "configMap": {"name": "conf"}}]
    config_map = obj("conf", "default", data={"app.yaml": ""})
    return both(listed("configmaps", config_map), spec("pods", "web-1", containers=[main], volumes=volumes))


STORIES = [
    ("role-rule-void", role("", "deployments/scale"), '"deployments" in the group "apps"'),
    ("role-rule-void", role("v1", "Pod"), '"pods" in the group ""'),
    ("sub-path-missing", mounted("app.yml"), 'did you mean "app.yaml"?'),
    ("ingress-unserved", ingress(ingressClassName="nginx"), "set its ingressClassName to traefik"),
    ("ingress-broken", ingress("kube-dns"), "is in the namespace kube-system, and not in default"),
    ("ingress-broken", ingress(port=8080), "no port 8080, but only 80"),
    ("ingress-broken", both(listed("secrets"), ingress(tls=[{"secretName": "tls"}])), "Secret tls does not exist"),
    ("binding-dangling", binding(role="viewer"), 'did you mean "view"?'),
    ("binding-dangling", binding(account="shop"), "ServiceAccount shop does not exist"),
]
HARMLESS = [
    ingress(),
    binding(),
    role("*", "jobs"),
    role("metrics.k8s.io", "pods"),
    role("", "pods/log"),
    mounted("app.yaml"),
]
