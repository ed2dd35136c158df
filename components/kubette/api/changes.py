"""Pure: the table of what upstream has changed between releases. Other code asks for a change by its name.

A rule of validation, a column or a message that only one module knows may have a named constant in that module instead.
"""

from typing import NamedTuple

from kubette.api import backports
from kubette.api.releases import Release


class Change(NamedTuple):
    """A change that came with a minor release."""

    since_minor: int

    def is_in(self, minor: int) -> bool:
        return minor >= self.since_minor


class Backport(NamedTuple):
    """A change, by the first release of each line that got it late. The following lines have it from the beginning."""

    firsts: tuple[str, ...]

    def is_in(self, release: Release) -> bool:
        return backports.has_change(release, *self.firsts)


# These are changes of the API server.
# The CA of the clients may only sign for the proxies too if their names are listed.
SEPARATES_PROXY_CA = Change(35)
LACKS_ALPHA_WEBHOOK_SETTINGS = Change(36)
CHECKS_ADVERTISED_ADDRESS = Change(37)
# A status that lacks qosClass keeps the stored one, because an older client drops what it does not know.
KEEPS_QOS_CLASS = Change(32)
# A pod's resourceClaimStatuses are dropped while their gate is off. Before, they were refused.
DROPS_DISABLED_CLAIM_STATUSES = Change(33)
DISCOVERY_OMITS_CREATION_TIMESTAMP = Change(34)  # Aggregated discovery has no `creationTimestamp: null`.
WARNS_OF_HEADLESS_FIELDS = Change(34)  # A headless Service gets warnings about the fields that it ignores.
FAILURE_POLICY_COVERS_PATCHES = Change(34)  # Before, a webhook's undecodable patch failed the request.
PREFER_CLOSE_IS_DEPRECATED = Change(35)
# An invalid claim's name in a pod's status is reported under resourceClaimName.
CLAIM_STATUS_BLAMES_CLAIM_NAME = Change(36)
EXTERNAL_IPS_ARE_DEPRECATED = Change(36)
KEEPS_CLAIM_STATUSES = Change(37)  # The same holds for the statuses of a pod's claims.
QOS_IGNORES_EMPTY_RESOURCES = Change(37)  # An empty `resources` of a pod does not decide its QoS class.
SLICES_ARE_SELECTED_BY_POOL = Change(37)
MARKS_ONE_DEFAULT_CLASS = Change(37)  # A table of StorageClasses marks only the default that new claims get.
EVICTION_NAMES_INVALID_BUDGET = Change(37)  # The refusal has the budget among its causes.

# These are changes of the controller manager and the scheduler.
JOB_AWAITS_ITS_PODS = Change(31)  # A Job is complete or failed only when its pods have ended.
REFUSES_CLOUD_VOLUME_LIMITS = Change(31)  # The scheduler's file may not name plugins such as EBSLimits.
LONGER_NODE_GRACE_PERIOD = Change(32)  # A node may miss five status updates (kubernetes/kubernetes#126287).
SCHEDULER_READS_ATTACHMENTS = Change(32)  # The scheduler may read VolumeAttachments.
ENDPOINTS_NAME_THEIR_MANAGER = Change(33)  # Endpoints get the label managed-by.
ORDERED_NAMESPACE_DELETION = Change(33)  # A namespace's pods are deleted before its other objects.
AUTOSCALER_SHOWS_BINARY_MEMORY = Change(34)
STRUCTURED_ELECTION_LOG = Change(35)
CLAIM_DOES_NOT_BLOCK_ITS_POD = Change(35)  # A generated ResourceClaim has no blockOwnerDeletion.
# All controllers are built before any starts, which changes the messages of errors.
BUILDS_CONTROLLERS_FIRST = Change(35)
STATEFUL_SET_CAPITALIZES_EVENTS = Change(35)
SUSPENSION_CLEARS_START_TIME = Change(36)
# A StatefulSet with the policy Parallel replaces unavailable pods beyond maxUnavailable.
PARALLEL_ROLLING_UPDATE = Change(37)
COMPLETES_ON_DELETE = Change(37)  # An update of a StatefulSet with the strategy OnDelete can count as complete.
PREEMPTION_NAMES_ITS_NODE = Change(37)  # The message of a pod that preempts has the node and the number of victims.
AUTOSCALER_NAMES_TWO_RIVALS = Change(37)  # Before, its message named all autoscalers that select the same pods.
SHARES_CLAIM_METRICS = Change(37)  # Both programs' metrics of claims begin with dynamic_resource_allocation.
AUTOSCALER_IGNORES_OVERHEAD = Change(38)  # Before, it counted for a pod with pod-level requests.
NAMES_OVERLAPPING_BUDGETS = Change(38)  # Before, the event named one that it had chosen.
FAILED_ROLLOUT_GETS_STATUS = Change(38)  # A Deployment gets its status even if a ReplicaSet cannot be scaled.
CONDEMNED_PODS_GO_FIRST = Change(38)  # A parallel StatefulSet deletes before it creates, which frees quota.
MAX_UNAVAILABLE_FOLLOWS_PARTITION = Change(38)  # Only the pods from the partition on count.
ORDINALS_HAVE_NO_LEADING_ZERO = Change(38)  # `web-01` is no member of the StatefulSet `web`.
EMPTY_EFFECT_TOLERATES_EVICTION = Change(38)  # Before, a toleration of a device had to name NoExecute.
COUNTS_VOLUMES_BY_DRIVER = Change(38)  # Before, pv_collector_total_pv_count had N/A for CSI.
CHECKS_RATIO_AGAINST_STRATEGY = Change(36)  # requestedToCapacityRatio is refused beside another scoring strategy.
SCORES_IMAGE_VOLUMES = Change(36)
IMAGE_VOLUMES_RAISE_CEILING = Change(37)  # Each counts like a container toward the size that gets the highest score.
NODE_NAME_FILTERS_FIRST = Change(37)
IDLE_DEVICE_PLUGIN_IS_SILENT = Change(37)  # Before, every refusal said "no new claims to deallocate".
SPREADS_BY_EMPTY_SELECTOR = Change(38)  # Before, such a constraint counted no pod.
PREEMPTION_HONORS_EMPTY_SELECTOR = Change(38)  # Before, it ignored such budgets, and pods without labels.
LIMITS_PLACEMENTS_TO_SCORE = Change(38)  # The configuration has percentageOfPlacementsToScore.
CONFIG_FOR_ALL_NAMES_NO_REQUEST = Change(37)  # This concerns a configuration in the allocation of a claim.
# A claim with admin access leaves its device to a later claim of the same pod.
ADMIN_ACCESS_BLOCKS_NO_CLAIM = Backport(("1.35.12", "1.36.8", "1.37.4"))
ADMIN_ACCESS_CONSUMES_NOTHING = Change(38)  # It ignores counters, and a request for capacity only selects.
SHARES_PREVENT_EXCLUSIVE_USE = Change(38)  # That matters after a driver has withdrawn allowMultipleAllocations.
UNUSABLE_POOL_REFUSES_ITS_NODE = Change(38)  # Before, a request for all devices failed on every node.
CAPACITY_NAMES_ARE_QUALIFIED = Change(38)  # A name means the same with the driver's domain and without it.
SELECTOR_ERROR_HAS_DETAILS = Change(37)  # It names the device, and suggests optional chaining for a missing key.

# This is a change of all components that record events.
LIMITS_EVENTS_BY_TYPE = Change(32)  # An object's normal events no longer crowd out its warnings.

# These are changes of the kubelet.
HASHES_NAME_AND_IMAGE = Change(31)  # A container's hash has other contents, so this upgrade restarts every container.
# A pod with strict supplemental groups is refused if the runtime lacks them.
REFUSES_UNSUPPORTED_STRICT_GROUPS = Change(33)
PULL_RECORDS_KNOW_ACCOUNTS = Change(34)  # Before, all pods could use what a service account's token had pulled.
# Pull records and their allowlist take an image's name as the pod spells it, without its tag and digest.
PULL_RECORDS_KEEP_SPELLING = Change(36)
# A restarted kubelet assumes the last reported results of a container's probes.
RESTART_KEEPS_PROBE_RESULTS = Change(35)
COUNTS_TERMINATED_CONTAINERS = Change(36)
LOGS_EFFECTIVE_CONFIGURATION = Change(37)
CHECKS_MINIMUM_IMAGE_AGE = Change(36)  # A negative imageMinimumGCAge is refused.
CONFIGZ_HAS_KIND = Change(36)
THROTTLING_FACTOR_HAS_NO_DEFAULT = Change(37)  # Another value than the earlier default needs the gate MemoryQoS.
FAILS_ON_CGROUP_V1 = Change(35)  # That is the default of `failCgroupV1`.
RESERVES_HUGE_PAGES = Change(38)  # kubeReserved and systemReserved may name them.
KNOWS_MORE_MEMORY_POLICIES = Change(38)  # Alpha gates allow more values of memoryReservationPolicy and swapBehavior.
ENV_FILES_NEED_QUOTES = Change(35)
# An env file may be missing and a value empty. `KEY='a'#b` and `KEY= 'a'` are errors.
ENV_FILES_ARE_READ_LIKE_A_SHELL = Change(38)
# The kubelet does not start with a range of IDs that includes 2^32-1, which no kernel maps.
REFUSES_LAST_USER_ID = Backport(("1.35.11", "1.36.7", "1.37.3"))
PROBE_NAMES_UNKNOWN_PORT = Change(37)  # Before, an unknown name was tried as a number.
GRPC_PROBE_FAILS_AT_ONCE = Change(38)  # Before, it tried to connect until its timeout.
# A resize beyond the node's capacity is Deferred and not Infeasible. The API server refuses most of them.
OVERSIZED_RESIZE_WAITS = Change(36)
SHOWS_METRICS_PROVIDER = Change(36)
DECIMAL_EPHEMERAL_STORAGE = Change(37)  # The node's capacity has the same format as what is allocatable.
ENFORCES_STORAGE_LIMIT_OF_SIDECARS = Change(37)
HOST_PATH_ERROR_NAMES_TYPE = Change(37)
NODE_EVENTS_HAVE_UID = Change(37)
WARNS_OF_STATIC_POD_PRIORITY = Change(37)
ADMITS_RUNNING_PODS_FIRST = Change(38)  # Before, a restarted kubelet admitted the oldest pod first.
# A deletion cancels the pod's sync, and a shorter grace period cancels its termination. Before, only force did.
DELETION_CANCELS_STEPS = Change(38)
DISRUPTED_POD_FAILS = Change(38)  # That is so even if its containers exit with 0.
DROPS_SCOPED_NAME_SERVERS = Change(38)  # A pod with a network of its own does not inherit `fe80::1%eth0`.
RESIZE_NAMES_ALLOCATION_MODE = Change(38)  # Before, the refusal named the policy of the CPU or memory manager.
RESIZE_EVENTS_LIST_VOLUMES = Change(38)
COUNTS_SYNC_ERRORS = Change(38)  # Errors of the runtime are also exported from 0 on.
COUNTS_PLUGIN_DEVICES = Change(38)
PREEMPTING_RESIZES_GO_FIRST = Change(38)  # So a pod gets the room that its victims have left.

# These are changes of kube-proxy.
NFTABLES_SERVES_PRIMARY_ADDRESS = Change(31)  # That is the mode's default for nodePortAddresses.
IPVS_IS_DEPRECATED = Change(35)
IPVS_HAS_END_DATE = Change(37)  # The warning names the releases that will disable and remove the mode.
WARNS_OF_UNSET_MODE = Change(37)
HAS_NODE_PORT_KEYWORDS = Change(37)  # nodePortAddresses takes `localhost` and `all`, and keywords beside CIDRs.
PROXY_EXITS_WITH_ITS_NODE = Change(37)  # It exits when its node is deleted or gets other addresses.
PROXY_ERRORS_NAME_PUBLIC_FIELDS = Change(38)  # Before, they had the names of Go's types and fields.

# These are changes of kubeadm.
OUTPUT_V1ALPHA3 = Change(31)  # All results have this version. Before, images and tokens had v1alpha2.
EXTRA_ARGS_FLAGS_ARE_DEPRECATED = Change(31)
EXPERIMENTAL_OUTPUT_IS_DEPRECATED = Change(31)  # This is the older name of the flag --output.
EXPERIMENTAL_OUTPUT_IS_GONE = Change(32)
EXPERIMENTAL_CERT_ROTATION_IS_GONE = Change(32)  # This is the older name of a part of the phase kubelet-finalize.
KYAML_ON_REQUEST = Change(34)  # KUBECTL_KYAML turns this output format on.
KYAML_BY_DEFAULT = Change(35)
KYAML_ALWAYS = Change(37)
WRITES_V1BETA4 = Change(31)  # Before, that version was an experiment.
OWN_CRI_CLIENT = Change(31)  # kubeadm connects to the runtime itself. Before, it ran crictl.
ETCD_HAS_READINESS_PROBE = Change(31)  # Before, etcd's probes were those for a release without /livez.
SWAP_IS_SUPPORTED = Change(31)  # The warning about swap does not call its gate disabled.
NAMES_KIND_OF_OLD_DOCUMENT = Change(31)
_EXTERNAL_ETCD_3_5_11 = Change(31)
NO_CRICTL = Change(32)  # The preflight does not look for crictl, and the package does not depend on cri-tools.
NO_CONNTRACK = Change(32)  # The preflight does not look for conntrack.
WARNS_OF_CGROUP_V1 = Change(32)
WRITES_CRASH_LOOP_BACK_OFF = Change(32)
DNS_DOES_NOT_CACHE_CLUSTER = Change(32)  # CoreDNS does not cache the cluster's own names.
SCHEDULER_HAS_READINESS_PROBE = Change(32)
EXPECTS_FEWER_PROGRAMS = Change(33)
MIGRATION_HINT_HAS_PLACEHOLDERS = Change(33)
OMITS_PREFERENCES = Change(34)  # A kubeconfig has no empty `preferences`.
HAS_ECDSA_P384 = Change(34)
SHOWS_GATES_AS_JSON = Change(34)  # Before, an error had them in Go's syntax.
PROBES_NAME_THEIR_PORTS = Change(34)
SANDBOX_WARNING_HAS_SPACE = Change(34)
# etcd gets the new names of two experimental flags, if its image's tag is 3.6 or later.
KNOWS_FLAGS_OF_ETCD_3_6 = Change(34)
KUBELET_CHECK_IN_LOWER_CASE = Change(35)  # The preflight check is named Service-kubelet.
ASSUMES_ETCD_3_6 = Change(36)  # It gets them whatever its tag is.
CHECKS_PROXY_ADDRESS_AND_MODE = Change(37)

# A component's `extraArgs` follow the default flags in their own order. Before, all flags were sorted together.
ORDERED_EXTRA_ARGS = Backport(("1.32.12", "1.33.8", "1.34.4", "1.35.1"))
# The API server reaches the kubelets by a role of its own. Before, its certificate made it an administrator.
KUBELET_CLIENT_ROLE = Backport(("1.33.12", "1.34.8", "1.35.5", "1.36.1"))
# init talks to its own API server, so it does not depend on the load balancer.
INIT_USES_LOCAL_SERVER = Backport(("1.33.12", "1.34.8", "1.35.5", "1.36.1"))
# A quorum of etcd is enough for a join or an upgrade. Before, every member had to respond.
ETCD_QUORUM = Backport(("1.33.12", "1.34.8", "1.35.5", "1.36.1"))
# The preflight no longer looks for socat and ebtables.
NO_SOCAT = Backport(("1.31.2",))
# An external etcd must have the fix for upgrades to 3.6.
_EXTERNAL_ETCD_3_5_24 = Backport(("1.31.14", "1.32.10", "1.33.6", "1.34.2"))


def oldest_external_etcd(kubeadm: Release) -> str:
    """Return the oldest external etcd that a kubeadm takes."""
    if _EXTERNAL_ETCD_3_5_24.is_in(kubeadm):
        return "3.5.24-0"
    return "3.5.11-0" if _EXTERNAL_ETCD_3_5_11.is_in(kubeadm.minor) else "3.4.13-4"
