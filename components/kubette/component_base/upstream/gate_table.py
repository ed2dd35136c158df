"""Pure: every feature gate of Kubernetes 1.30 to 1.37. `feature_gates.py` reads this table.

A line gives a gate's history: the minor release from which it has a maturity and a default. The section says what the
gate does here.

[works]    The code asks for the gate, so both values work.
[idle]     It tunes something that we do not have. Both values are accepted with a log line.
[always]   The feature is on in every release.
[never]    The feature is missing in every release.
[default]  The feature is on in the releases that have it on by default, and off in the others.

In the last three sections, a gate may be set to its default or to what we do anyway. The other value is refused.
"""

TABLE = """
[works]
AllowUnsafeMalformedObjectDeletion: 32 alpha off, 37 beta on
AnonymousAuthConfigurableEndpoints: 31 alpha off, 32 beta on, 34 ga on locked, 37 removed
APIResponseCompression: 30 beta on
AuthorizeNodeWithSelectors: 31 alpha off, 32 beta on, 34 ga on locked, 37 removed
AuthorizeWithSelectors: 31 alpha off, 32 beta on, 34 ga on locked, 37 removed
ClusterTrustBundleProjection: 30 alpha off, 33 beta off, 37 ga on
ContainerRestartRules: 34 alpha off, 35 beta on
ContainerStopSignals: 33 alpha off
CoordinatedLeaderElection: 31 alpha off, 33 beta off
CPUManagerPolicyAlphaOptions: 30 alpha off
CPUManagerPolicyBetaOptions: 30 beta on
DeploymentReplicaSetTerminatingReplicas: 33 alpha off, 35 beta on
DisableCPUQuotaWithExclusiveCPUs: 33 beta on, 36 deprecated on, 37 deprecated on locked
DRAAdminAccess: 32 alpha off, 34 beta on, 36 ga on locked
DRAConsumableCapacity: 34 alpha off, 36 beta on
DRADerivedAttributes: 37 alpha off
DRADeviceBindingConditions: 34 alpha off, 36 beta on
DRADeviceCompatibilityGroups: 37 alpha off
DRADeviceTaints: 33 alpha off, 36 beta on, 37 ga on
DRAExtendedResource: 34 alpha off, 36 beta on, 37 ga on locked
DRAListTypeAttributes: 36 alpha off
DRANodeAllocatableResources: 36 alpha off
DRAOptionalNodeOperations: 37 alpha off
DRAPartitionableDevices: 33 alpha off, 36 beta on
DRAPartitionableDevicesType: 37 alpha off
DRAPrioritizedList: 33 alpha off, 34 beta on, 36 ga on, 37 ga on locked
DRAResourceClaimDeviceStatus: 32 alpha off, 33 beta on, 37 ga on locked
DRAResourceClaimGranularStatusAuthorization: 36 beta on
DynamicResourceAllocation: 30 alpha off, 32 beta off, 34 ga on, 35 ga on locked
EnvFiles: 34 alpha off, 35 beta on
EventedPLEG: 30 alpha off
GracefulNodeShutdown: 30 beta on
GracefulNodeShutdownBasedOnPodPriority: 30 beta on
HostnameOverride: 34 alpha off, 35 beta on, 37 ga on locked
HPAConfigurableTolerance: 33 alpha off, 35 beta on, 37 ga on locked
ImageVolume: 31 alpha off, 33 beta off, 35 beta on, 36 ga on locked
InPlacePodLevelResourcesVerticalScaling: 35 alpha off, 36 beta on
KMSv1: 30 deprecated off
KubeletCrashLoopBackOffMax: 32 alpha off, 35 beta on
KubeletFineGrainedAuthz: 32 alpha off, 33 beta on, 36 ga on locked
KubeletPodResourcesDynamicResources: 30 alpha off, 34 beta on, 36 ga on locked
KubeletPodResourcesGet: 30 alpha off, 34 beta on, 36 ga on locked
KubeletServiceAccountTokenForCredentialProviders: 33 alpha off, 34 beta on
MatchLabelKeysInPodTopologySpread: 30 beta on
MaxUnavailableStatefulSet: 30 alpha off, 35 beta off, 37 beta on
MutableCSINodeAllocatableCount: 33 alpha off, 34 beta off, 35 beta on, 36 ga on locked
NodeDeclaredFeatures: 35 alpha off, 36 beta on, 37 ga on locked
PodCertificateRequest: 34 alpha off, 35 beta off, 37 ga on
PodLevelResources: 32 alpha off, 34 beta on
PodObservedGenerationTracking: 33 alpha off, 34 beta on, 35 ga on locked
PodTopologyLabelsAdmission: 33 alpha off, 35 beta on
PreferSameTrafficDistribution: 33 alpha off, 34 beta on, 35 ga on locked
# Upstream has removed this gate in 1.37. It stays, so that the configuration of existing nodes remains valid.
PreventStaticPodAPIReferences: 34 beta on
ReduceDefaultCrashLoopBackOffDecay: 33 alpha off
ResourceHealthStatus: 31 alpha off, 36 beta on
ResourceHealthStatusMessage: 36 beta on
RotateKubeletServerCertificate: 30 beta on
ServiceAccountNodeAudienceRestriction: 32 beta off, 33 beta on
StorageCapacityScoring: 33 alpha off, 37 beta on
StructuredAuthenticationConfiguration: 30 beta on, 34 ga on locked, 37 removed
StructuredAuthenticationConfigurationJWKSMetrics: 35 beta on
StructuredAuthorizationConfiguration: 30 beta on, 32 ga on locked, 36 removed
TopologyManagerPolicyAlphaOptions: 30 alpha off
TopologyManagerPolicyBetaOptions: 30 beta on
UserNamespacesSupport: 30 beta off, 33 beta on, 36 ga on locked
WatchList: 30 alpha off, 32 beta on, 33 beta off, 34 beta on
VolumeLimitScaling: 35 alpha off, 37 beta on

[idle] the API server's cache and its access to etcd have one design of their own
APIServingWithRoutine: 30 beta on, 31 alpha off
BtreeWatchCache: 32 beta on, 33 ga on locked, 37 removed
ConcurrentWatchObjectDecode: 31 beta off, 37 beta on
ConsistentListFromCache: 30 alpha off, 31 beta on, 34 ga on locked, 37 removed
ConsistentListFromCacheSkipTimeoutFallback: 37 alpha off
DetectCacheInconsistency: 34 beta on
EtcdRangeStream: 37 beta on
ListFromCacheSnapshot: 33 alpha off, 34 beta on
ResilientWatchCacheInitialization: 31 beta on, 34 ga on locked, 37 removed
SeparateCacheWatchRPC: 30 beta on, 33 deprecated off, 36 deprecated off locked
SizeBasedListCostEstimate: 34 beta on
StorageNamespaceIndex: 30 beta on, 33 deprecated on
StreamingCollectionEncodingToJSON: 33 beta on, 34 ga on locked, 37 removed
StreamingCollectionEncodingToProtobuf: 33 beta on, 34 ga on locked, 37 removed
WatchCacheInitializationPostStartHook: 31 beta off, 36 beta on, 37 ga on locked
WatchFromStorageWithoutResourceVersion: 30 beta off, 33 deprecated off locked, 36 removed
WatchListCompression: 37 beta on
WebhookRoundTripLoadBalancing: 37 beta on

[idle] validation has one implementation, with the same results
DeclarativeValidation: 33 beta on, 36 ga on locked
DeclarativeValidationBeta: 36 beta on
DeclarativeValidationTakeover: 33 beta off, 36 deprecated off, 37 deprecated off locked

[idle] the components do not use client-go
AtomicFIFO: 36 beta on
ClientsAllowCBOR: 32 alpha off
ClientsPreferCBOR: 32 alpha off
InOrderInformers: 33 beta on, 36 ga on locked
InOrderInformersBatchProcess: 35 beta on
InformerResourceVersion: 30 alpha off, 35 ga on
UnlockWhileProcessingFIFO: 36 beta on
WatchListClient: 30 beta off, 35 beta on

[idle] the scheduler's queue and its API calls have one design of their own
InterPodAffinityHostnameFastPath: 37 alpha off
OpportunisticBatching: 35 beta on
SchedulerAsyncAPICalls: 34 beta off
SchedulerAsyncPreemption: 32 alpha off, 33 beta on
SchedulerPopFromBackoffQ: 33 beta on
SchedulerPreQueueingHints: 37 alpha off
SchedulerQueueingHints: 30 beta off, 32 beta on, 34 ga on locked, 37 removed

[idle] the controllers keep their caches consistent in their own way
HPAOptimizedSelectorStore: 37 beta on
NodeControllerLeaseCircuitBreaker: 37 beta on
StaleControllerConsistencyDaemonSet: 36 beta on
StaleControllerConsistencyHPA: 37 beta on
StaleControllerConsistencyJob: 36 beta on
StaleControllerConsistencyReplicaSet: 36 beta on
StaleControllerConsistencyStatefulSet: 36 beta on
StatefulSetSemanticRevisionComparison: 34 beta on

[idle] the kubelet has one way to follow the runtime and to measure pods
CRIListStreaming: 36 alpha off
KubeletSeparateDiskGC: 30 alpha off, 31 beta on
LocalStorageCapacityIsolationFSQuotaMonitoring: 30 alpha off, 31 beta off
NewVolumeManagerReconstruction: 30 ga on locked, 32 removed
PLEGOnDemandRelist: 36 beta on, 37 ga on locked
PodAndContainerStatsFromCRI: 30 alpha off, 37 beta off

[idle] kube-proxy always writes nftables rules through netlink
NFTablesNetlink: 37 beta on

[idle] the resource managers follow their policies alone, and give nothing to whole pods or to resized containers
CPUManager: 30 ga on locked, 33 removed
CPUManagerPolicyOptions: 30 beta on, 33 ga on locked
InPlacePodVerticalScalingExclusiveCPUs: 32 alpha off
InPlacePodVerticalScalingExclusiveMemory: 34 alpha off
MemoryManager: 30 beta on, 32 ga on locked, 36 removed
PodLevelResourceManagers: 36 alpha off, 37 beta off
TopologyManagerPolicyOptions: 30 beta on, 32 ga on, 33 ga on locked

[idle] memory is not throttled or reserved by QoS class, and swap and huge pages are left to the host
HugepageAwareEviction: 37 beta on
MemoryQoS: 30 alpha off, 37 beta on
NodeSwap: 30 beta on, 34 ga on locked
QOSReserved: 30 alpha off

[idle] claims and device plugins are handled in one way in every release
DRAControlPlaneController: 31 alpha off, 32 removed
DRASchedulerFilterTimeout: 34 beta on
DevicePluginCDIDevices: 30 beta on, 31 ga on locked, 34 removed
KubeletPodResourcesListUseActivePods: 34 deprecated on

[idle] there are no in-tree cloud volumes, no volume health monitoring, and no capacity scoring before 1.33
CSIMigrationPortworx: 30 beta off, 31 beta on, 33 ga on locked, 36 removed
CSIMigrationRBD: 30 deprecated off, 31 removed
CSIVolumeHealth: 30 alpha off
InTreePluginAWSUnregister: 30 alpha off, 31 removed
InTreePluginAzureDiskUnregister: 30 alpha off, 31 removed
InTreePluginAzureFileUnregister: 30 alpha off, 31 removed
InTreePluginGCEUnregister: 30 alpha off, 31 removed
InTreePluginOpenStackUnregister: 30 alpha off, 31 removed
InTreePluginPortworxUnregister: 30 alpha off, 36 removed
InTreePluginRBDUnregister: 30 deprecated off, 31 removed
InTreePluginvSphereUnregister: 30 alpha off, 31 removed
SkipReadOnlyValidationGCE: 30 deprecated on, 31 removed
VolumeCapacityPriority: 30 alpha off, 33 removed

[idle] there are no cloud providers
CloudControllerManagerWatchBasedRoutesReconciliation: 35 alpha off
CloudControllerManagerWebhook: 30 alpha off
CloudDualStackNodeIPs: 30 ga on locked, 32 removed
DisableCloudProviders: 30 beta on, 31 ga on locked, 33 removed
StableLoadBalancerNodeSet: 30 ga on locked, 32 removed

[idle] there are no Windows nodes
WinDSR: 30 alpha off, 33 beta on, 34 ga on locked
WinOverlay: 30 beta on, 34 ga on locked
WindowsCPUAndMemoryAffinity: 32 alpha off
WindowsGracefulNodeShutdown: 32 alpha off, 34 beta on
WindowsHostNetwork: 30 alpha on, 33 deprecated off

[idle] logs and metrics have one set of options, and there is no tracing
APIServerTracing: 30 beta on, 34 ga on locked, 37 removed
ContextualLogging: 30 beta on
KubeletTracing: 30 beta on, 34 ga on locked
LoggingAlphaOptions: 30 alpha off
LoggingBetaOptions: 30 beta on
NativeHistograms: 36 alpha off, 37 beta on

[idle] kube-proxy has no ipvs mode
KubeProxyIPVS: 37 deprecated on

[always] the kubelet always works inside a user namespace
KubeletInUserNamespace: 30 alpha off, 37 beta on

[always] the kubelet always uses cpuCFSQuotaPeriod
CustomCPUCFSQuotaPeriod: 30 alpha off, 36 ga on

[never] containers have no SELinux labels
SELinuxChangePolicy: 32 alpha off, 33 beta on, 36 ga on locked
SELinuxMount: 30 alpha off, 33 beta off, 37 ga on
SELinuxMountReadWriteOncePod: 30 beta on, 36 ga on locked

[never] the API is served as JSON, YAML and Protobuf only
CBORServingAndStorage: 32 alpha off

[never] the /flagz and /statusz pages are not served
ComponentFlagz: 32 alpha off, 36 beta on
ComponentStatusz: 32 alpha off, 36 beta on

[never] API servers do not know of each other or of each other's storage versions
APIServerIdentity: 30 beta on
StorageVersionAPI: 30 alpha off
UnknownVersionInteroperabilityProxy: 30 alpha off, 36 beta on

[never] the kubelet does not serve this endpoint
ContainerCheckpoint: 30 beta on
KubeletAllocatedPodsEndpoint: 37 alpha off
NodeLogQuery: 30 beta off, 36 ga on locked
PodsAPI: 36 alpha off, 37 beta on

[never] pod groups and eviction requests are not served
CompositePodGroup: 37 alpha off
DRAWorkloadResourceClaims: 36 alpha off, 37 beta off
EvictionRequestAPI: 37 alpha off
GangScheduling: 35 alpha off, 37 removed
GenericWorkload: 35 alpha off, 37 beta off
PodGroupPreemptionPolicy: 37 alpha off
TopologyAwareWorkloadScheduling: 36 alpha off
WorkloadAwarePreemption: 36 alpha off, 37 removed
WorkloadWithJob: 36 alpha off

[never] the API server signs service account tokens itself
ExternalServiceAccountTokenSigner: 32 alpha off, 34 beta on, 36 ga on locked

[never] every pod may use the images that its node has
KubeletEnsureSecretPulledImages: 33 alpha off, 35 beta on

[never] this feature is not implemented
AllowParsingUserUIDFromCertAuth: 33 beta on
CRDObservedGenerationTracking: 35 beta off, 36 beta on
ConstrainedImpersonation: 35 alpha off, 36 beta on
HPAGeneration: 37 beta on
HPAScaleToZero: 30 alpha off, 37 beta on
ManifestBasedAdmissionControlConfig: 36 alpha off, 37 beta on
PersistentVolumeClaimUnusedSinceTime: 36 alpha off, 37 beta on
StructuredAuthenticationConfigurationEgressSelector: 34 beta on

[never] this alpha feature is not implemented
APIServerWebhookAuthenticationToken: 37 alpha off
AtomicWriteVolumeUserFields: 37 alpha off
ControllerManagerReleaseLeaderElectionLockOnExit: 36 alpha off
CrossNamespaceVolumeDataSource: 30 alpha off
DRAResourcePoolStatus: 36 alpha off
DefaultPodSysctls: 37 alpha off
EmptyDirVolumeMode: 37 alpha off
GRPCContainerProbeTLS: 37 alpha off
H2CContainerProbe: 37 alpha off
ImageVolumeWithDigest: 35 alpha off
InPlacePodVerticalScalingMemoryBackedVolumes: 37 alpha off
InPlacePodVerticalScalingSchedulerPreemption: 37 alpha off
KubeProxyNFTablesLocalhostNodePorts: 37 alpha off
MutablePVNodeAffinity: 35 alpha off
NodeLifecycleConditions: 37 alpha off
PodLogsQuerySplitStreams: 32 alpha off
RuntimeClassInImageCriApi: 30 alpha off
ShardedListAndWatch: 36 alpha off
StatefulSetRecreateStrategy: 37 alpha off
TaintTolerationComparisonOperators: 35 alpha off
UserNamespacesHostNetworkSupport: 35 alpha off
UserNamespacesPodSecurityStandards: 30 alpha off, 35 removed
VolumeBindMountOptions: 37 alpha off

[default] this feature follows the release's default and cannot be switched
APIListChunking: 30 ga on locked, 33 removed
APIPriorityAndFairness: 30 ga on locked, 31 removed
AdmissionWebhookMatchConditions: 30 ga on locked, 33 removed
AggregatedDiscoveryEndpoint: 30 ga on locked, 33 removed
AggregatedDiscoveryRemoveBetaType: 33 deprecated on, 35 deprecated on locked
AllowDNSOnlyNodeCSR: 31 deprecated off
AllowInsecureKubeletCertificateSigningRequests: 31 deprecated off
AllowOverwriteTerminationGracePeriodSeconds: 32 deprecated off, 35 deprecated off locked
AllowServiceExternalIPs: 36 ga on
AllowServiceLBStatusOnNonLB: 30 deprecated off, 32 deprecated off locked, 35 removed
AnyVolumeDataSource: 30 beta on, 33 ga on locked, 37 removed
AppArmor: 30 beta on, 31 ga on locked, 33 removed
AppArmorFields: 30 beta on, 31 ga on locked, 33 removed
AuthorizePodWebsocketUpgradeCreatePermission: 35 beta on
CRDValidationRatcheting: 30 beta on, 33 ga on locked
CSINodeExpandSecret: 30 ga on locked, 31 removed
CSIServiceAccountTokenSecrets: 35 beta on, 36 ga on locked
ChangeContainerStatusOnKubeletRestart: 35 deprecated off
ClearingNominatedNodeNameAfterBinding: 34 alpha off, 35 beta on
ClientsAllowCARotation: 36 beta on
ClientsAllowTLSCacheGC: 36 beta on
ClusterTrustBundle: 30 alpha off, 33 beta off, 37 ga on
ComponentSLIs: 30 beta on, 32 ga on locked, 35 removed
ConsistentHTTPGetHandlers: 30 ga on locked, 31 removed
CronJobsScheduledAnnotation: 30 beta on, 32 ga on locked, 35 removed
CustomResourceFieldSelectors: 30 alpha off, 31 beta on, 32 ga on locked
CustomResourceValidationExpressions: 30 ga on locked, 31 removed
DRADeviceTaintRules: 35 alpha off, 36 beta off, 37 ga on
DRAFractionalCapacityRange: 37 beta off
DefaultHostNetworkHostPortsInPodTemplates: 30 deprecated off, 31 removed
DisableAllocatorDualWrite: 31 alpha off, 33 beta off, 34 ga on, 35 ga on locked
DisableKubeletCloudCredentialProviders: 30 beta on, 31 ga on locked, 33 removed
DisableNodeKubeProxyVersion: 30 alpha off, 31 deprecated off, 33 deprecated on, 36 deprecated on locked
EfficientWatchResumption: 30 ga on locked, 33 removed
ElasticIndexedJob: 30 beta on, 31 ga on locked, 34 removed
ExcludeAdmissionWebhookVirtualResources: 37 beta on
ExecProbeTimeout: 30 ga on, 35 ga on locked
ExtendWebSocketsToKubelet: 36 beta on
GitRepoVolumeDriver: 33 deprecated off, 36 deprecated off locked
HPAContainerMetrics: 30 ga on locked, 32 removed
HonorPVReclaimPolicy: 30 alpha off, 31 beta on, 33 ga on locked, 36 removed
ImageMaximumGCAge: 30 beta on, 35 ga on locked
InPlacePodVerticalScaling: 30 alpha off, 33 beta on, 35 ga on locked
InPlacePodVerticalScalingAllocatedStatus: 32 alpha off, 33 deprecated off, 36 removed
InPlacePodVerticalScalingInitContainers: 36 beta on, 37 ga on locked
JobBackoffLimitPerIndex: 30 beta on, 33 ga on locked, 37 removed
JobManagedBy: 30 alpha off, 32 beta on, 35 ga on locked
JobPodFailurePolicy: 30 beta on, 31 ga on locked, 33 removed
JobPodReplacementPolicy: 30 beta on, 34 ga on locked, 37 removed
JobReadyPods: 30 ga on locked, 31 removed
JobSuccessPolicy: 30 alpha off, 31 beta on, 33 ga on locked, 37 removed
KMSv2: 30 ga on locked, 32 removed
KMSv2KDF: 30 ga on locked, 32 removed
KubeProxyDrainingTerminatingNodes: 30 beta on, 31 ga on locked, 33 removed
KubeletCgroupDriverFromCRI: 30 alpha off, 31 beta on, 34 ga on locked
KubeletPSI: 33 alpha off, 34 beta on, 36 ga on locked
KubeletRegistrationGetOnExistsOnly: 32 deprecated off
LegacyServiceAccountTokenCleanUp: 30 ga on locked, 32 removed
LegacySidecarContainers: 33 deprecated off, 34 removed
LoadBalancerIPMode: 30 beta on, 32 ga on locked, 35 removed
LogarithmicScaleDown: 30 beta on, 31 ga on locked, 37 removed
MatchLabelKeysInPodAffinity: 30 alpha off, 31 beta on, 33 ga on locked
MatchLabelKeysInPodTopologySpreadSelectorMerge: 34 beta on
MinDomainsInPodTopologySpread: 30 ga on locked, 32 removed
MultiCIDRServiceAllocator: 30 alpha off, 31 beta off, 33 ga on, 34 ga on locked
MutablePodResourcesForSuspendedJobs: 35 alpha off, 36 beta on
MutableSchedulingDirectivesForSuspendedJobs: 35 alpha off, 36 beta on
MutatingAdmissionPolicy: 30 alpha off, 34 beta off, 36 ga on
NFTablesProxyMode: 30 alpha off, 31 beta on, 33 ga on locked
NodeInclusionPolicyInPodTopologySpread: 30 beta on, 33 ga on locked
NodeOutOfServiceVolumeDetach: 30 ga on locked, 32 removed
NominatedNodeNameForExpectation: 34 alpha off, 35 beta on
OpenAPIEnums: 30 beta on
OrderedNamespaceDeletion: 32 beta off, 33 beta on, 34 ga on locked, 37 removed
PDBUnhealthyPodEvictionPolicy: 30 beta on, 31 ga on locked, 33 removed
PersistentVolumeLastPhaseTransitionTime: 30 beta on, 31 ga on locked, 33 removed
PodDeletionCost: 30 beta on
PodDisruptionConditions: 30 beta on, 31 ga on locked, 34 removed
PodHostIPs: 30 ga on locked, 32 removed
PodIndexLabel: 30 beta on, 32 ga on locked, 35 removed
PodLevelResourcesFixDefaulting: 37 beta on
PodLevelResourcesFixKubeletQOSClass: 37 beta on
PodLifecycleSleepAction: 30 beta on, 34 ga on locked, 37 removed
PodLifecycleSleepActionAllowZero: 32 alpha off, 33 beta on, 34 ga on locked, 37 removed
PodReadyToStartContainersCondition: 30 beta on, 37 ga on locked
PodSchedulingReadiness: 30 ga on locked
PortForwardWebsockets: 30 alpha off, 31 beta on
ProbeHostPodSecurityStandards: 34 ga on locked, 35 removed
ProcMountType: 30 alpha off, 31 beta off, 33 beta on, 36 ga on locked
ReadWriteOncePod: 30 ga on locked, 31 removed
RecoverVolumeExpansionFailure: 30 alpha off, 32 beta on, 34 ga on locked
RecursiveReadOnlyMounts: 30 alpha off, 31 beta on, 33 ga on locked
RelaxedDNSSearchValidation: 32 alpha off, 33 beta on, 34 ga on locked, 37 removed
RelaxedEnvironmentVariableValidation: 30 alpha off, 32 beta on, 34 ga on locked
RelaxedServiceNameValidation: 34 alpha off, 36 beta on, 37 ga on locked
ReloadKubeletClientCAFile: 36 beta on
ReloadKubeletServerCertificateFile: 31 beta on
RemainingItemCount: 30 ga on locked, 33 removed
RemoteRequestHeaderUID: 32 alpha off, 33 beta on
RestartAllContainersOnContainerExits: 35 alpha off, 36 beta on
RetryGenerateName: 30 alpha off, 31 beta on, 32 ga on locked, 37 removed
SeparateTaintEvictionController: 30 beta on, 34 ga on locked
ServerSideApply: 30 ga on locked, 32 removed
ServerSideFieldValidation: 30 ga on locked, 32 removed
ServiceAccountTokenJTI: 30 beta on, 32 ga on locked
ServiceAccountTokenNodeBinding: 30 alpha off, 31 beta on, 33 ga on locked
ServiceAccountTokenNodeBindingValidation: 30 beta on, 32 ga on locked
ServiceAccountTokenPodNodeInfo: 30 beta on, 32 ga on locked
ServiceCIDRStatusFieldWiping: 36 deprecated on
ServiceNodePortStaticSubrange: 30 ga on locked, 31 removed
ServiceTrafficDistribution: 30 alpha off, 31 beta on, 33 ga on locked, 36 removed
SidecarContainers: 30 beta on, 33 ga on locked, 37 removed
SizeMemoryBackedVolumes: 30 beta on, 32 ga on locked, 35 removed
StatefulSetAutoDeletePVC: 30 beta on, 32 ga on locked, 35 removed
StatefulSetStartOrdinal: 30 beta on, 31 ga on locked, 34 removed
StorageVersionHash: 30 beta on
StorageVersionMigrator: 30 alpha off, 35 beta off, 37 ga on
StrictCostEnforcementForVAP: 30 beta off, 32 ga on locked, 35 removed
StrictCostEnforcementForWebhooks: 30 beta off, 32 ga on locked, 35 removed
StrictIPCIDRValidation: 33 alpha off, 36 beta on
SupplementalGroupsPolicy: 31 alpha off, 33 beta on, 35 ga on locked
SystemdWatchdog: 32 beta on, 35 ga on locked
TokenRequestServiceAccountUIDValidation: 34 beta on
TopologyAwareHints: 30 beta on, 33 ga on locked, 36 removed
TranslateStreamCloseWebsocketRequests: 30 beta on
UnauthenticatedHTTP2DOSMitigation: 30 beta on
ValidatingAdmissionPolicy: 30 ga on locked, 32 removed
VolumeAttributesClass: 30 alpha off, 31 beta off, 34 ga on, 36 ga on locked
WatchBookmark: 30 ga on locked, 33 removed
ZeroLimitedNominalConcurrencyShares: 30 ga on locked, 32 removed
"""
