"""Pure: the types of those parts of kubeadm's configuration that are passed around. `schemas` checks their values."""

from typing import TypedDict


class APIEndpoint(TypedDict, total=False):
    advertiseAddress: str
    bindPort: int


class BootstrapToken(TypedDict, total=False):
    token: str
    description: str
    ttl: str
    expires: str
    usages: list[str]
    groups: list[str]


class BootstrapTokenDiscovery(TypedDict, total=False):
    token: str
    apiServerEndpoint: str
    caCertHashes: list[str]
    unsafeSkipCAVerification: bool


class ExternalEtcd(TypedDict, total=False):
    endpoints: list[str]
    httpEndpoints: list[str]
    caFile: str
    certFile: str
    keyFile: str


class HostPathMount(TypedDict, total=False):
    name: str
    hostPath: str
    mountPath: str
    readOnly: bool
    pathType: str
