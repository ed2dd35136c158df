"""Pure: names inside a pod: its hostname, /etc/hosts and DNS configuration (kubelet_pods.go and network/dns)."""

from dataclasses import dataclass, field

from kubette.apimachinery import k8s
from kubette.kubelet.pods import pod_spec

SEARCHES_MAX = 32
SEARCH_CHARACTERS_MAX = 2048
NAMESERVERS_MAX = 3  # glibc reads no more
KERNEL_NAME_MAX = 64
HOSTNAME_MAX = 63  # a DNS label; Linux allows one more

MANAGED_HOSTS_HEADER = "# Kubernetes-managed hosts file.\n"
MANAGED_HOSTS_HEADER_HOST_NETWORK = "# Kubernetes-managed hosts file (host network).\n"


@dataclass(frozen=True, slots=True)
class Dns:
    """Holds the contents of a resolv.conf."""

    servers: tuple[str, ...] = ()
    searches: tuple[str, ...] = ()
    options: tuple[str, ...] = ()
    # What was left out, as DNSConfigForming events say it.
    warnings: tuple[str, ...] = field(default=(), compare=False)


def hostname_and_domain(pod: k8s.Pod, cluster_domain: str) -> tuple[str, str]:
    """Return the pod's hostname and, with a subdomain, its domain."""
    spec = pod["spec"]
    if spec.get("hostnameOverride"):
        return str(spec["hostnameOverride"])[:HOSTNAME_MAX].rstrip("-."), ""
    hostname = str(spec.get("hostname") or pod_spec.name(pod)[:HOSTNAME_MAX].rstrip("-."))
    domain = f"{spec['subdomain']}.{pod_spec.namespace(pod)}.svc.{cluster_domain}" if spec.get("subdomain") else ""
    return hostname, domain


def kernel_hostname(pod: k8s.Pod, cluster_domain: str) -> str:
    """Return the hostname, or with setHostnameAsFQDN the full name. Raises ValueError if that is too long."""
    hostname, domain = hostname_and_domain(pod, cluster_domain)
    if not (pod["spec"].get("setHostnameAsFQDN") and domain):
        return hostname
    name = f"{hostname}.{domain}"
    if len(name) > KERNEL_NAME_MAX:
        raise ValueError(
            f"failed to construct FQDN from pod hostname and cluster domain, FQDN {name} is too long "
            f"({KERNEL_NAME_MAX} is the max, {len(name)} characters requested)"
        )
    return name


def hosts_file(pod: k8s.Pod, ips: tuple[str, ...], hostname: str, domain: str, node_hosts: str) -> str:
    """Return the content of /etc/hosts."""
    if pod_spec.host_network(pod):
        text = MANAGED_HOSTS_HEADER_HOST_NETWORK + node_hosts
    else:
        text = MANAGED_HOSTS_HEADER
        text += "127.0.0.1\tlocalhost\n::1\tlocalhost ip6-localhost ip6-loopback\n"
        text += "fe00::0\tip6-localnet\nfe00::0\tip6-mcastprefix\nfe00::1\tip6-allnodes\nfe00::2\tip6-allrouters\n"
        for ip in ips:
            text += f"{ip}\t{hostname}.{domain}\t{hostname}\n" if domain else f"{ip}\t{hostname}\n"
    if aliases := pod["spec"].get("hostAliases"):
        text += "\n# Entries added by HostAliases.\n"
        for alias in aliases:
            text += "\t".join([alias["ip"], *(alias.get("hostnames") or [])]) + "\n"
    return text


def parse_resolv_conf(text: str) -> Dns:
    """Parse the node's resolver configuration. The last `search` line wins, and `options` lines add up."""
    servers: list[str] = []
    searches: list[str] = []
    options: dict[str, str] = {}
    for line in text.splitlines():
        words = line.split("#")[0].split(";")[0].split()
        if not words:
            continue
        if words[0] == "nameserver" and len(words) > 1:
            servers.append(words[1])
        elif words[0] == "search":
            searches = [word.removesuffix(".") for word in words[1:] if word != "."]
        elif words[0] == "options":
            options |= {word.partition(":")[0]: word for word in words[1:]}
    return Dns(tuple(servers), tuple(searches), tuple(options.values()))


def without_scoped_servers(dns: Dns) -> Dns:
    """Leave out name servers such as `fe80::1%eth0`, which only the node's own network can reach."""
    return Dns(tuple(server for server in dns.servers if "%" not in server), dns.searches, dns.options)


def pod_dns(pod: k8s.Pod, node: Dns, cluster_dns: tuple[str, ...], cluster_domain: str) -> tuple[Dns, str]:
    """Return the pod's DNS, and a warning (event MissingClusterDNS) when its policy could not be honoured."""
    policy = pod["spec"].get("dnsPolicy") or "ClusterFirst"
    warning = ""
    if policy == "ClusterFirst" and pod_spec.host_network(pod):
        policy = "Default"
    if policy in ("ClusterFirst", "ClusterFirstWithHostNet"):
        if cluster_dns:
            of_cluster = [f"{pod_spec.namespace(pod)}.svc.{cluster_domain}", f"svc.{cluster_domain}", cluster_domain]
            searches = [*of_cluster, *node.searches] if cluster_domain else node.searches
            dns = Dns(cluster_dns, tuple(dict.fromkeys(searches)), ("ndots:5",))
        else:
            warning = (
                "kubelet does not have ClusterDNS IP configured and cannot create Pod using "
                f'"{pod["spec"].get("dnsPolicy")}" policy. '
                'Falling back to "Default" policy.'
            )
            dns = node
    elif policy == "None":
        dns = Dns()
    else:
        # If the node has no name servers, use localhost.
        dns = node if node.servers else Dns(("127.0.0.1",), (".",), node.options)
    return _limited(_with_config(dns, pod["spec"].get("dnsConfig") or {})), warning


def _with_config(dns: Dns, config: k8s.PodDNSConfig) -> Dns:
    options = {o.partition(":")[0]: o for o in dns.options}
    for option in config.get("options") or []:
        value = option.get("value")
        options[option["name"]] = f"{option['name']}:{value}" if value else option["name"]
    return Dns(
        tuple(dict.fromkeys([*dns.servers, *(config.get("nameservers") or [])])),
        tuple(dict.fromkeys([*dns.searches, *(config.get("searches") or [])])),
        tuple(options.values()),
    )


def _limited(dns: Dns) -> Dns:
    searches: list[str] = []
    for search in dns.searches[:SEARCHES_MAX]:
        if len(" ".join([*searches, search])) > SEARCH_CHARACTERS_MAX:
            break
        searches.append(search)
    servers = dns.servers[:NAMESERVERS_MAX]
    warnings = []
    if servers != dns.servers:
        warnings.append(
            "Nameserver limits were exceeded, some nameservers have been omitted, the applied nameserver line is: "
            f"{' '.join(servers)}"
        )
    if len(searches) != len(dns.searches):
        warnings.append(
            "Search Line limits were exceeded, some search paths have been omitted, the applied search line is: "
            f"{' '.join(searches)}"
        )
    return Dns(servers, tuple(searches), dns.options, tuple(warnings))
