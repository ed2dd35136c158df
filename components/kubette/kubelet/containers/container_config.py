"""Pure: builds the CRI configurations (kuberuntime's generatePodSandboxConfig and generateContainerConfig).

Labels and annotations on them are all that survives a kubelet's death: they must let a new kubelet recognise, count and
end a container whose pod it has never seen.
"""

import json
from dataclasses import dataclass, field
from typing import Any, cast

from kubette.api import qos
from kubette.api.releases import NEWEST_MINOR
from kubette.apimachinery import k8s, meta, quantity
from kubette.cri import api_pb2, services
from kubette.kubelet.containers import network_files
from kubette.kubelet.cri.runtime_state import Container
from kubette.kubelet.decisions import app_armor, environment, exclusive, quality_of_service, sysctls
from kubette.kubelet.decisions.environment import InvalidEnvironment
from kubette.kubelet.pods import pod_spec
from kubette.stdx.mappings import get_in

MASKED_PATHS: tuple[str, ...] = (
    "/proc/asound",
    "/proc/acpi",
    "/proc/interrupts",
    "/proc/kcore",
    "/proc/keys",
    "/proc/latency_stats",
    "/proc/timer_list",
    "/proc/timer_stats",
    "/proc/sched_debug",
    "/proc/scsi",
    "/sys/firmware",
    "/sys/devices/virtual/powercap",
)
READONLY_PATHS = ("/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger")
_PROTOCOLS = {"TCP": api_pb2.TCP, "UDP": api_pb2.UDP, "SCTP": api_pb2.SCTP}
_PROPAGATION = {
    "HostToContainer": api_pb2.PROPAGATION_HOST_TO_CONTAINER,
    "Bidirectional": api_pb2.PROPAGATION_BIDIRECTIONAL,
}


@dataclass(frozen=True, slots=True)
class NodeFacts:
    """Holds the node's settings that go into every configuration."""

    cluster_domain: str = "cluster.local"
    pod_logs_dir: str = "/var/log/pods"
    hostname: str = ""
    memory_capacity: int = 0
    cgroup_driver: str = ""  # empty: the runtime has no cgroups
    cgroup_root: str = ""
    cpu_quota_period_s: float = 0.1  # 0: limits of processor time are not enforced
    oom_kills_container: bool = False  # The kernel kills all processes of a container together (cgroup v2).
    seccomp_default: bool = False  # A container that names no seccomp profile gets RuntimeDefault.
    root_dir: str = "/var/lib/kubelet"
    allows_user_namespaces: bool = True  # The feature gate UserNamespacesSupport.
    ids_per_pod: int = 65536  # The size of a pod's user namespace.
    max_pods: int = 110
    pinned_resources: tuple[str, ...] = ()  # The resources whose manager uses its static policy.
    throttles_own_cpus: bool = False
    default_sysctls: dict[str, str] = field(default_factory=dict)
    minor: int = NEWEST_MINOR  # The kubelet's release.

    def lifts_quota(self, pod: k8s.Pod, container: k8s.Container) -> bool:
        """Return whether the container owns its CPUs, so that a quota would only delay it."""
        return (
            "cpu" in self.pinned_resources and not self.throttles_own_cpus and exclusive.cpu_count(pod, container) > 0
        )


@dataclass(frozen=True, slots=True)
class BindMount:
    """One mount of a container. `propagation` has the API's value."""

    host_path: str
    container_path: str
    read_only: bool = False
    propagation: str = "None"
    recursive_read_only: bool = False
    image_volume: str = ""  # The name of an image volume. `host_path` is then the path inside the image.
    is_device: bool = False  # The container gets a device node instead of a mount.


@dataclass(frozen=True, slots=True)
class ContainerInputs:
    """Holds what a container's configuration needs besides its spec."""

    image_ref: str
    restart_count: int
    environment: dict[str, str]
    mounts: list[BindMount] = field(default_factory=list)
    image_uid: int | None = None
    image_user: str = ""
    target_id: str = ""  # the container whose processes an ephemeral container sees
    volume_images: dict[str, api_pb2.ImageSpec] = field(default_factory=dict)  # by the name of the image volume
    stand_in: str = ""  # what runs instead of the real image, if anything


def pod_log_directory(pod: k8s.Pod, root: str) -> str:
    return f"{root}/{pod_spec.namespace(pod)}_{pod_spec.name(pod)}_{pod_spec.uid(pod)}"


def cgroup_parent(pod: k8s.Pod, driver: str, root: str = "") -> str:
    """Return the pod's cgroup, such as `/kubepods/burstable/pod<uid>`, or the equivalent systemd slice."""
    return pod_cgroup(pod_spec.uid(pod), qos.qos_class(pod), driver, root) if driver else ""


def pod_cgroup(uid: str, qos_class: str, driver: str, root: str) -> str:
    levels = ["kubepods"] + ([qos_class.lower()] if qos_class != qos.GUARANTEED else [])
    if driver == "cgroupfs":
        return f"{root.rstrip('/')}/" + "/".join([*levels, f"pod{uid}"])
    return "-".join([*levels, f"pod{uid.replace('-', '_')}"]) + ".slice"


def sandbox_config(pod: k8s.Pod, attempt: int, dns: network_files.Dns, node: NodeFacts) -> api_pb2.PodSandboxConfig:
    """Build the sandbox configuration for one attempt. Raises ValueError for a hostname that the kernel refuses."""
    spec = pod["spec"]
    hostname = network_files.kernel_hostname(pod, node.cluster_domain)
    config = api_pb2.PodSandboxConfig(
        metadata=api_pb2.PodSandboxMetadata(
            name=pod_spec.name(pod), namespace=pod_spec.namespace(pod), uid=pod_spec.uid(pod), attempt=attempt
        ),
        hostname="" if pod_spec.host_network(pod) else hostname,
        log_directory=pod_log_directory(pod, node.pod_logs_dir),
        dns_config=api_pb2.DNSConfig(servers=dns.servers, searches=dns.searches, options=dns.options),
        labels={k: str(v) for k, v in meta.labels(pod).items()} | _pod_labels(pod),
        annotations={k: str(v) for k, v in pod_spec.annotations(pod).items()},
    )
    if not pod_spec.host_network(pod):
        for container in pod_spec.all_containers(pod):
            for port in container.get("ports") or []:
                config.port_mappings.add(
                    protocol=_PROTOCOLS[port.get("protocol") or "TCP"],
                    container_port=int(port["containerPort"]),
                    host_port=int(port.get("hostPort") or 0),
                    host_ip=port.get("hostIP") or "",
                )
    context = spec.get("securityContext") or {}
    linux = config.linux
    linux.cgroup_parent = cgroup_parent(pod, node.cgroup_driver, node.cgroup_root)
    linux.sysctls.update(sysctls.of_sandbox(pod, node.default_sysctls))
    security = linux.security_context
    security.namespace_options.CopyFrom(_namespaces(pod))
    security.privileged = any(get_in(c, "securityContext", "privileged") for c in pod_spec.all_containers(pod))
    if context.get("runAsUser") is not None:
        security.run_as_user.value = int(context["runAsUser"])
        if context.get("runAsGroup") is not None:
            security.run_as_group.value = int(context["runAsGroup"])
    security.supplemental_groups.extend(_groups(context))
    security.supplemental_groups_policy = _groups_policy(pod)
    # As upstream: the pod's own profile need not allow what the pause process does.
    security.seccomp.profile_type = api_pb2.SecurityProfile.RuntimeDefault
    return config


def put_in_user_namespace(config: api_pb2.ContainerConfig, sandbox: api_pb2.PodSandboxConfig) -> None:
    """Give a container and its mounts the ID mappings of its sandbox, if that has any."""
    users = sandbox.linux.security_context.namespace_options.userns_options
    if not users.uids:
        return
    config.linux.security_context.namespace_options.userns_options.CopyFrom(users)
    for mount in config.mounts:
        mount.uidMappings.extend(users.uids)
        mount.gidMappings.extend(users.gids)


def _pod_labels(pod: k8s.Pod) -> dict[str, str]:
    return {
        "io.kubernetes.pod.name": pod_spec.name(pod),
        "io.kubernetes.pod.namespace": pod_spec.namespace(pod),
        "io.kubernetes.pod.uid": pod_spec.uid(pod),
    }


def _groups(context: k8s.PodSecurityContext) -> list[int]:
    groups = [int(g) for g in context.get("supplementalGroups") or []]
    return groups if context.get("fsGroup") is None else [int(context["fsGroup"]), *groups]


def _groups_policy(pod: k8s.Pod) -> "api_pb2.SupplementalGroupsPolicy":
    name = get_in(pod["spec"], "securityContext", "supplementalGroupsPolicy") or "Merge"
    return cast(api_pb2.SupplementalGroupsPolicy, api_pb2.SupplementalGroupsPolicy.Value(name))


def _namespaces(pod: k8s.Pod, target_id: str = "") -> api_pb2.NamespaceOption:
    spec = pod["spec"]
    options = api_pb2.NamespaceOption(
        network=api_pb2.NODE if spec.get("hostNetwork") else api_pb2.POD,
        pid=api_pb2.NODE
        if spec.get("hostPID")
        else api_pb2.POD
        if spec.get("shareProcessNamespace")
        else api_pb2.CONTAINER,
        ipc=api_pb2.NODE if spec.get("hostIPC") else api_pb2.POD,
    )
    if target_id:
        options.pid = api_pb2.TARGET
        options.target_id = target_id
    return options


def _profile(profile: k8s.SeccompProfile | k8s.AppArmorProfile | None, directory: str = "") -> api_pb2.SecurityProfile:
    kind = (profile or {}).get("type")
    if kind == "RuntimeDefault":
        return api_pb2.SecurityProfile(profile_type=api_pb2.SecurityProfile.RuntimeDefault)
    if kind == "Localhost":
        reference = f"{directory}{(profile or {}).get('localhostProfile', '')}"
        return api_pb2.SecurityProfile(profile_type=api_pb2.SecurityProfile.Localhost, localhost_ref=reference)
    return api_pb2.SecurityProfile(profile_type=api_pb2.SecurityProfile.Unconfined)


def effective_security_context(pod: k8s.Pod, container: k8s.Container) -> k8s.SecurityContext:
    """Return the container's security context, merged over the pod's."""
    shared = (
        "runAsUser",
        "runAsGroup",
        "runAsNonRoot",
        "seccompProfile",
        "appArmorProfile",
        "seLinuxOptions",
        "procMount",
    )
    pod_context = pod["spec"].get("securityContext") or {}
    inherited = cast(k8s.SecurityContext, {k: v for k, v in pod_context.items() if k in shared and v is not None})
    return inherited | (container.get("securityContext") or {})


def without_effect(pod: k8s.Pod, container: k8s.Container) -> list[str]:
    """Return the security context's fields that ask for a confinement which a node might not enforce."""
    context = effective_security_context(pod, container)
    asked = ["seccompProfile"] if get_in(context, "seccompProfile", "type") == "RuntimeDefault" else []
    return [*asked, *(["seLinuxOptions"] if context.get("seLinuxOptions") else [])]


def verify_run_as_non_root(pod: k8s.Pod, container: k8s.Container, image_uid: int | None, image_user: str) -> None:
    """Raise InvalidEnvironment in upstream's words if `runAsNonRoot` cannot be shown to hold."""
    context = effective_security_context(pod, container)
    if not context.get("runAsNonRoot"):
        return
    described = f'pod: "{pod_spec.described(pod)}", container: {container["name"]}'
    if context.get("runAsUser") is not None:
        if int(context["runAsUser"]) == 0:
            raise InvalidEnvironment(f"container's runAsUser breaks non-root policy ({described})")
        return
    if image_uid == 0 or (image_uid is None and not image_user):
        raise InvalidEnvironment(f"container has runAsNonRoot and image will run as root ({described})")
    if image_uid is None:
        raise InvalidEnvironment(
            f"container has runAsNonRoot and image has non-numeric user ({image_user}), cannot verify user is "
            f"non-root ({described})"
        )


def container_config(
    pod: k8s.Pod, container: k8s.Container, inputs: ContainerInputs, node: NodeFacts
) -> api_pb2.ContainerConfig:
    """Return the configuration for one attempt of a container."""

    def expand(text: str) -> str:
        return environment.expand(str(text), inputs.environment.get)

    name = container["name"]
    config = api_pb2.ContainerConfig(
        metadata=api_pb2.ContainerMetadata(name=name, attempt=inputs.restart_count),
        image=api_pb2.ImageSpec(image=inputs.image_ref, user_specified_image=container["image"]),
        command=[expand(word) for word in container.get("command") or []],
        args=[expand(word) for word in container.get("args") or []],
        working_dir=container.get("workingDir") or "",
        labels={**_pod_labels(pod), "io.kubernetes.container.name": name},
        annotations=_annotations(pod, container, inputs.restart_count, node.minor),
        log_path=f"{name}/{inputs.restart_count}.log",
        stdin=bool(container.get("stdin")),
        stdin_once=bool(container.get("stdinOnce")),
        tty=bool(container.get("tty")),
    )
    for key, value in inputs.environment.items():
        config.envs.add(key=key, value=value.encode(errors="surrogateescape"))
    for mount in inputs.mounts:
        if mount.is_device:
            permissions = "r" if mount.read_only else "mrw"
            config.devices.add(container_path=mount.container_path, host_path=mount.host_path, permissions=permissions)
            continue
        if mount.image_volume:
            image = inputs.volume_images[mount.image_volume]
            config.mounts.add(
                container_path=mount.container_path, image=image, image_sub_path=mount.host_path, readonly=True
            )
            continue
        config.mounts.add(
            container_path=mount.container_path,
            host_path=mount.host_path,
            readonly=mount.read_only,
            propagation=_PROPAGATION.get(mount.propagation, api_pb2.PROPAGATION_PRIVATE),
            recursive_read_only=mount.recursive_read_only,
        )
    if stop_signal := get_in(container, "lifecycle", "stopSignal"):
        number: Any = api_pb2.Signal.Value(f"SIGNAL_{str(stop_signal).replace('+', 'PLUS').replace('-', 'MINUS')}")
        config.stop_signal = number
    config.linux.resources.CopyFrom(linux_resources(pod, container, node))
    config.linux.security_context.CopyFrom(_security(pod, container, inputs, node))
    if inputs.stand_in:
        config.annotations[services.STAND_IN] = inputs.stand_in
    return config


def _annotations(pod: k8s.Pod, container: k8s.Container, restart_count: int, minor: int) -> dict[str, str]:
    annotations = {
        "io.kubernetes.container.hash": pod_spec.container_hash(container, minor),
        "io.kubernetes.container.restartCount": str(restart_count),
        "io.kubernetes.container.terminationMessagePath": container.get("terminationMessagePath") or "",
        "io.kubernetes.container.terminationMessagePolicy": container.get("terminationMessagePolicy") or "File",
    }
    if pod["metadata"].get("deletionGracePeriodSeconds") is not None:
        annotations["io.kubernetes.pod.deletionGracePeriod"] = str(pod["metadata"]["deletionGracePeriodSeconds"])
    if pod["spec"].get("terminationGracePeriodSeconds") is not None:
        annotations["io.kubernetes.pod.terminationGracePeriod"] = str(pod["spec"]["terminationGracePeriodSeconds"])
    if pre_stop := get_in(container, "lifecycle", "preStop"):
        annotations["io.kubernetes.container.preStopHandler"] = json.dumps(pre_stop)
    if container.get("ports"):
        annotations["io.kubernetes.container.ports"] = json.dumps(container["ports"])
    return annotations


def restore_container(container: Container) -> k8s.Container:
    """Rebuild enough of a container's spec from its annotations to stop it gracefully."""
    spec: k8s.Container = {"name": container.name, "image": container.image}
    if pre_stop := container.annotations.get("io.kubernetes.container.preStopHandler"):
        spec["lifecycle"] = {"preStop": json.loads(pre_stop)}
    if ports := container.annotations.get("io.kubernetes.container.ports"):
        spec["ports"] = json.loads(ports)
    return spec


def linux_resources(pod: k8s.Pod, container: k8s.Container, node: NodeFacts) -> api_pb2.LinuxContainerResources:
    """Compute the CPU shares from the requests, and the CPU quota and the memory limit from the limits."""
    resources = container.get("resources") or {}
    # A container without a limit of its own may use all that the pod may.
    requests = resources.get("requests") or {}
    limits = {**(get_in(pod["spec"], "resources", "limits") or {}), **(resources.get("limits") or {})}
    cpu_limit = quantity.parse(limits.get("cpu", "0")).milli_value
    cpu_request = quantity.parse(requests.get("cpu", "0")).milli_value
    if "cpu" not in requests:
        cpu_request = cpu_limit
    period_us = int(node.cpu_quota_period_s * 1_000_000)
    has_quota = period_us and not node.lifts_quota(pod, container)
    return api_pb2.LinuxContainerResources(
        cpu_shares=quality_of_service.cpu_shares(cpu_request),
        cpu_period=period_us,
        cpu_quota=quality_of_service.cpu_quota_us(cpu_limit, period_us) if has_quota else 0,
        memory_limit_in_bytes=quantity.parse(limits.get("memory", "0")).value,
        oom_score_adj=quality_of_service.oom_score_adj(pod, container, node.memory_capacity),
        unified={"memory.oom.group": "1"} if node.oom_kills_container else None,
    )


def _security(
    pod: k8s.Pod, container: k8s.Container, inputs: ContainerInputs, node: NodeFacts
) -> api_pb2.LinuxContainerSecurityContext:
    context = effective_security_context(pod, container)
    privileged = bool(context.get("privileged"))
    default_seccomp: k8s.SeccompProfile | None = {"type": "RuntimeDefault"} if node.seccomp_default else None
    security = api_pb2.LinuxContainerSecurityContext(
        privileged=privileged,
        namespace_options=_namespaces(pod, inputs.target_id),
        readonly_rootfs=bool(context.get("readOnlyRootFilesystem")),
        no_new_privs=context.get("allowPrivilegeEscalation") is False,
        supplemental_groups=_groups(pod["spec"].get("securityContext") or {}),
        supplemental_groups_policy=_groups_policy(pod),
        seccomp=_profile(context.get("seccompProfile") or default_seccomp, "/var/lib/kubelet/seccomp/"),
    )
    if profile := app_armor.profile_of(pod, container):
        security.apparmor.CopyFrom(_profile(profile))
    capabilities = context.get("capabilities") or {}
    security.capabilities.add_capabilities.extend(capabilities.get("add") or [])
    security.capabilities.drop_capabilities.extend(capabilities.get("drop") or [])
    if not privileged and context.get("procMount") != "Unmasked":
        security.masked_paths.extend(MASKED_PATHS)
        security.readonly_paths.extend(READONLY_PATHS)
    if context.get("runAsUser") is not None:
        security.run_as_user.value = int(context["runAsUser"])
    elif inputs.image_uid is not None:
        security.run_as_user.value = inputs.image_uid
    elif inputs.image_user:
        security.run_as_username = inputs.image_user
    if context.get("runAsGroup") is not None:
        security.run_as_group.value = int(context["runAsGroup"])
    return security
