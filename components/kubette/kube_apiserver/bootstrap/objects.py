"""Pure: the objects every cluster has from its first second."""

import json

from kubette.api.priorities import SYSTEM_PRIORITY_CLASSES
from kubette.apimachinery import k8s, meta
from kubette.apimachinery.objects import Object

_AUTOMANAGED = "kube-aggregator.kubernetes.io/automanaged"
SYSTEM_NAMESPACES = ("default", "kube-node-lease", "kube-public", "kube-system")


def namespace(name: str) -> k8s.Namespace:
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}


def priority_classes() -> list[k8s.PriorityClass]:
    """scheduling's SystemPriorityClasses."""
    return [
        _priority_class(
            "system-node-critical", "The highest priority, for pods that their own node needs, such as kube-proxy."
        ),
        _priority_class(
            "system-cluster-critical",
            "For pods that the cluster needs on some node, such as CoreDNS.",
        ),
    ]


def _priority_class(name: str, description: str) -> k8s.PriorityClass:
    return {
        "apiVersion": "scheduling.k8s.io/v1",
        "kind": "PriorityClass",
        "metadata": {"name": name},
        "value": SYSTEM_PRIORITY_CLASSES[name],
        "description": description,
        "preemptionPolicy": "PreemptLowerPriority",
    }


def api_service(group: str, version: str, group_priority: int, version_priority: int) -> k8s.APIService:
    """Return the APIService of a group-version that this server serves itself."""
    return {
        "apiVersion": "apiregistration.k8s.io/v1",
        "kind": "APIService",
        "metadata": {"name": f"{version}.{group}", "labels": {_AUTOMANAGED: "onstart"}},
        "spec": {
            "group": group,
            "version": version,
            "groupPriorityMinimum": group_priority,
            "versionPriority": version_priority,
        }
        if group
        else {"version": version, "groupPriorityMinimum": group_priority, "versionPriority": version_priority},
    }


def is_of_built_in_version(service: Object) -> bool:
    """Return whether a server has made the APIService at its start. Users may register the same name themselves."""
    return meta.labels(service).get(_AUTOMANAGED) == "onstart"


def service_cidr(cidr: str, *more: str) -> k8s.ServiceCIDR:
    """Return the ServiceCIDR for --service-cluster-ip-range."""
    return {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "ServiceCIDR",
        "metadata": {"name": "kubernetes"},
        "spec": {"cidrs": [cidr, *more]},
    }


def service_cidr_status(now: str) -> k8s.ServiceCIDRStatus:
    condition: k8s.Condition = {
        "type": "Ready",
        "status": "True",
        "reason": "",
        "message": "Kubernetes default Service CIDR is ready",
        "lastTransitionTime": now,
    }
    return {"conditions": [condition]}


def legacy_token_tracking(now: str) -> k8s.ConfigMap:
    """Return the ConfigMap that records since when the use of legacy tokens has been tracked.

    It prevents the cleanup of tokens that may have been used before that day.
    """
    metadata: k8s.ObjectMeta = {
        "name": "kube-apiserver-legacy-service-account-token-tracking",
        "namespace": "kube-system",
    }
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"since": now[:10]}}


# Flag of the API server -> key of extension-apiserver-authentication.
REQUEST_HEADER = {
    "requestheader_allowed_names": "requestheader-allowed-names",
    "requestheader_extra_headers_prefix": "requestheader-extra-headers-prefix",
    "requestheader_group_headers": "requestheader-group-headers",
    "requestheader_uid_headers": "requestheader-uid-headers",
    "requestheader_username_headers": "requestheader-username-headers",
}
_CERTIFICATE_END = "-----END CERTIFICATE-----\n"


def authentication_info(client_ca: str, proxy_ca: str, flags: dict[str, list[str]]) -> k8s.ConfigMap:
    """Return the ConfigMap that aggregated servers read (upstream's clusterauthenticationtrust controller)."""
    data = {"client-ca-file": client_ca} if client_ca else {}
    if proxy_ca:
        data["requestheader-client-ca-file"] = proxy_ca
        for flag, key in REQUEST_HEADER.items():
            if flags.get(flag) or flag != "requestheader_uid_headers":  # this key is left out when it is empty
                data[key] = json.dumps(list(flags[flag]), separators=(",", ":"))
    return {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": "extension-apiserver-authentication", "namespace": "kube-system"},
        "data": data,
    }


def joined_authentication_info(current: k8s.ConfigMap, wanted: k8s.ConfigMap) -> k8s.ConfigMap:
    """Add the wanted certificates and names to those that other API servers of the cluster have written."""
    data = dict(current.get("data") or {})
    for key, new in wanted["data"].items():
        old = data.get(key, "")
        if key.endswith("-file"):
            known = _certificates(old)
            data[key] = "".join(known + [one for one in _certificates(new) if one not in known])
        else:
            names = json.loads(old or "[]")
            data[key] = json.dumps(names + [one for one in json.loads(new) if one not in names], separators=(",", ":"))
    return {**current, "data": data}


def _certificates(bundle: str) -> list[str]:
    return [part.strip() + "\n" + _CERTIFICATE_END for part in bundle.split(_CERTIFICATE_END) if part.strip()]


def kubernetes_service(cluster_ip: str, port: int) -> k8s.Service:
    """Return the Service `default/kubernetes`."""
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {
            "name": "kubernetes",
            "namespace": "default",
            "labels": {"component": "apiserver", "provider": "kubernetes"},
        },
        "spec": {
            "type": "ClusterIP",
            "clusterIP": cluster_ip,
            "clusterIPs": [cluster_ip],
            "sessionAffinity": "None",
            "ports": [{"name": "https", "port": 443, "protocol": "TCP", "targetPort": port}],
        },
    }


def endpoints(addresses: list[str], port: int) -> k8s.Endpoints:
    """Return the Endpoints of the Service `kubernetes`."""
    return {
        "apiVersion": "v1",
        "kind": "Endpoints",
        "metadata": {
            "name": "kubernetes",
            "namespace": "default",
            "labels": {"endpointslice.kubernetes.io/skip-mirror": "true"},
        },
        "subsets": [
            {
                "addresses": [{"ip": ip} for ip in addresses],
                "ports": [{"name": "https", "port": port, "protocol": "TCP"}],
            }
        ],
    }


def endpoint_slice(addresses: list[str], port: int) -> k8s.EndpointSlice:
    """Return the EndpointSlice of the Service `kubernetes`."""
    return {
        "apiVersion": "discovery.k8s.io/v1",
        "kind": "EndpointSlice",
        "metadata": {
            "name": "kubernetes",
            "namespace": "default",
            "labels": {"kubernetes.io/service-name": "kubernetes"},
        },
        "addressType": "IPv6" if ":" in addresses[0] else "IPv4",
        "endpoints": [{"addresses": [ip], "conditions": {"ready": True}} for ip in addresses],
        "ports": [{"name": "https", "port": port, "protocol": "TCP"}],
    }
