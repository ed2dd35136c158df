"""Pure: every flag of the components of Kubernetes 1.30 to 1.37, and of etcd 3.4 to 3.7. `known_flags.py` reads it.

A line has the programs (A: API server, C: controller manager, S: scheduler, K: kubelet, P: kube-proxy, E: etcd), the
flag's name, and its type. These words may follow:

since=N, until=N  The first and the last minor release that has the flag.
short=x           Its short form.
hidden            Upstream's `--help` does not show it.
accepts=a,b       The values of a refused flag that ask for what we do anyway. An empty value is always accepted.

The section says what the flag does here. A program's own declaration takes precedence over this table.

[works]    The program declares the flag.
[field]    It sets a field of the program's configuration file, and the table of those fields says what that does.
[idle]     It tunes something that we do not have. It is accepted with a log line.
[refused]  It asks for a behaviour that we lack.
"""

TABLE = """
[works]
K     address ip
A     admission-control strings
A     admission-control-config-file string
A     advertise-address ip
A     aggregator-reject-forwarding-redirect bool
C     allocate-node-cidrs bool
A     allow-privileged bool
K     allowed-unsafe-sysctls strings
AK    anonymous-auth bool
A     api-audiences strings
A     apiserver-count int hidden
A     audit-log-batch-buffer-size int
A     audit-log-batch-max-size int
A     audit-log-batch-max-wait duration
A     audit-log-batch-throttle-burst int
A     audit-log-batch-throttle-enable bool
A     audit-log-batch-throttle-qps float32
A     audit-log-compress bool
A     audit-log-format string
A     audit-log-maxage int
A     audit-log-maxbackup int
A     audit-log-maxsize int
A     audit-log-mode string
A     audit-log-path string
A     audit-log-truncate-enabled bool
A     audit-log-truncate-max-batch-size int
A     audit-log-truncate-max-event-size int
A     audit-log-version string
A     audit-policy-file string
A     audit-webhook-batch-buffer-size int
A     audit-webhook-batch-initial-backoff duration hidden
A     audit-webhook-batch-max-size int
A     audit-webhook-batch-max-wait duration
A     audit-webhook-batch-throttle-burst int
A     audit-webhook-batch-throttle-enable bool
A     audit-webhook-batch-throttle-qps float32
A     audit-webhook-config-file string
A     audit-webhook-initial-backoff duration
A     audit-webhook-mode string
A     audit-webhook-truncate-enabled bool
A     audit-webhook-truncate-max-batch-size int
A     audit-webhook-truncate-max-event-size int
A     audit-webhook-version string
A     authentication-config string
CS    authentication-kubeconfig string
CS    authentication-skip-lookup bool
K     authentication-token-webhook bool
ACSK  authentication-token-webhook-cache-ttl duration
A     authentication-token-webhook-config-file string
A     authentication-token-webhook-version string
CS    authorization-always-allow-paths strings
A     authorization-config string
CS    authorization-kubeconfig string
A     authorization-mode strings
K     authorization-mode string
A     authorization-policy-file string
ACSK  authorization-webhook-cache-authorized-ttl duration
ACSK  authorization-webhook-cache-unauthorized-ttl duration
A     authorization-webhook-config-file string
A     authorization-webhook-version string
ACS   bind-address ip
P     bind-address-hard-fail bool
K     bootstrap-kubeconfig string
AK    cert-dir string
K     cgroup-driver string
K     cgroup-root string
K     cgroups-per-qos bool
P     cleanup bool
ACSK  client-ca-file string
CP    cluster-cidr string
K     cluster-dns strings
K     cluster-domain string
C     cluster-name string
C     cluster-signing-cert-file string
C     cluster-signing-duration duration
C     cluster-signing-key-file string
C     cluster-signing-kube-apiserver-client-cert-file string
C     cluster-signing-kube-apiserver-client-key-file string
C     cluster-signing-kubelet-client-cert-file string
C     cluster-signing-kubelet-client-key-file string
C     cluster-signing-kubelet-serving-cert-file string
C     cluster-signing-kubelet-serving-key-file string
C     cluster-signing-legacy-unknown-cert-file string
C     cluster-signing-legacy-unknown-key-file string
C     concurrent-cron-job-syncs int32
C     concurrent-daemonset-syncs int32 since=32
C     concurrent-deployment-syncs int32
C     concurrent-endpoint-syncs int32
C     concurrent-gc-syncs int32
C     concurrent-horizontal-pod-autoscaler-syncs int32
C     concurrent-job-syncs int32
C     concurrent-namespace-syncs int32
C     concurrent-rc-syncs int32
C     concurrent-replicaset-syncs int32
C     concurrent-resource-quota-syncs int32
C     concurrent-service-endpoint-syncs int32
C     concurrent-statefulset-syncs int32
C     concurrent-ttl-after-finished-syncs int32
SKP   config string
K     config-dir string
P     conntrack-tcp-timeout-close-wait duration
P     conntrack-tcp-timeout-established duration
P     conntrack-udp-timeout duration
P     conntrack-udp-timeout-stream duration
K     container-log-max-files int32
K     container-log-max-size string
K     container-runtime-endpoint string
C     controllers strings
A     cors-allowed-origins strings
K     cpu-cfs-quota bool
K     cpu-cfs-quota-period duration
K     cpu-manager-policy string
K     cpu-manager-policy-options mapStringString
K     cpu-manager-reconcile-period duration
A     default-not-ready-toleration-seconds int
A     default-unreachable-toleration-seconds int
A     default-watch-cache-size int hidden
A     disable-admission-plugins strings
C     disable-force-detach-on-timeout bool
A     enable-admission-plugins strings
A     enable-aggregator-routing bool
A     enable-bootstrap-token-auth bool
K     enable-debugging-handlers bool
C     enable-garbage-collector bool
A     enable-priority-and-fairness bool
K     enable-server bool
A     encryption-provider-config string
A     encryption-provider-config-automatic-reload bool
A     endpoint-reconciler-type string
K     enforce-node-allocatable strings
A     etcd-cafile string
A     etcd-certfile string
A     etcd-compaction-interval duration
A     etcd-healthcheck-timeout duration
A     etcd-keyfile string
A     etcd-prefix string
A     etcd-readycheck-timeout duration
A     etcd-servers strings
A     event-ttl duration
K     eviction-hard mapStringString
K     eviction-max-pod-grace-period int32
K     eviction-minimum-reclaim mapStringString
K     eviction-pressure-transition-period duration
K     eviction-soft mapStringString
K     eviction-soft-grace-period mapStringString
A     external-hostname string
ACS   feature-gates colonSeparatedMultimapStringString
KP    feature-gates mapStringBool
K     file-check-frequency duration
K     healthz-bind-address ip
P     healthz-bind-address ipport
K     healthz-port int32
P     healthz-port int32 hidden
ACSKP help bool short=h
C     horizontal-pod-autoscaler-cpu-initialization-period duration
C     horizontal-pod-autoscaler-downscale-stabilization duration
C     horizontal-pod-autoscaler-initial-readiness-delay duration
C     horizontal-pod-autoscaler-sync-period duration
C     horizontal-pod-autoscaler-tolerance float
KP    hostname-override string
K     http-check-frequency duration
K     image-credential-provider-bin-dir string
K     image-credential-provider-config string
K     image-gc-high-threshold int32
K     image-gc-low-threshold int32
K     image-service-endpoint string
P     iptables-localhost-nodeports bool
P     iptables-min-sync-period duration
P     iptables-sync-period duration
S     kube-api-burst int32
S     kube-api-qps float32
K     kube-reserved mapStringString
K     kube-reserved-cgroup string
CSKP  kubeconfig string
A     kubelet-certificate-authority string
A     kubelet-client-certificate string
A     kubelet-client-key string
A     kubelet-preferred-address-types strings
A     kubelet-timeout duration
A     kubernetes-service-node-port int
C     large-cluster-size-threshold int32
CS    leader-elect bool
CS    leader-elect-lease-duration duration
CS    leader-elect-renew-deadline duration
CS    leader-elect-resource-lock string
CS    leader-elect-resource-name string
CS    leader-elect-resource-namespace string
CS    leader-elect-retry-period duration
C     legacy-service-account-token-clean-up-period duration
K     local-storage-capacity-isolation bool
ACSKP logging-format string
K     make-iptables-util-chains bool
K     manifest-url string
K     manifest-url-header colonSeparatedMultimapStringString
P     masquerade-all bool
CS    master string
P     master string
C     max-endpoints-per-slice int32
A     max-mutating-requests-inflight int
K     max-pods int32
A     max-requests-inflight int
K     memory-manager-policy string
P     metrics-bind-address ipport
P     metrics-port int32 hidden
A     min-request-timeout int
K     minimum-image-ttl-duration duration
C     mirroring-concurrent-service-endpoint-syncs int32
C     mirroring-max-endpoints-per-subset int32
C     namespace-sync-period duration
C     node-cidr-mask-size int32
C     node-cidr-mask-size-ipv4 int32
C     node-cidr-mask-size-ipv6 int32
C     node-eviction-rate float32
K     node-ip string
K     node-labels mapStringString
C     node-monitor-grace-period duration
C     node-monitor-period duration
C     node-startup-grace-period duration
K     node-status-max-images int32
K     node-status-update-frequency duration
P     nodeport-addresses strings
A     oidc-ca-file string
A     oidc-client-id string
A     oidc-groups-claim string
A     oidc-groups-prefix string
A     oidc-issuer-url string
A     oidc-required-claim mapStringString
A     oidc-signing-algs strings
A     oidc-username-claim string
A     oidc-username-prefix string
K     pod-cidr string
K     pod-infra-container-image string until=34
K     pod-manifest-path string
K     pod-max-pids int
K     pods-per-core int32
K     port int32
K     protect-kernel-defaults bool
K     provider-id string
A     proxy-client-cert-file string
A     proxy-client-key-file string
P     proxy-mode ProxyMode
C     pvclaimbinder-sync-period duration
K     read-only-port int32
K     register-node bool
K     register-with-taints []v1.Taint
K     registry-burst int32
K     registry-qps int32
A     request-timeout duration
ACS   requestheader-allowed-names strings
ACS   requestheader-client-ca-file string
ACS   requestheader-extra-headers-prefix strings
ACS   requestheader-group-headers strings
ACS   requestheader-uid-headers strings since=32
ACS   requestheader-username-headers strings
K     reserved-cpus string
K     reserved-memory reserved-memory
K     resolv-conf string
C     resource-quota-sync-period duration
C     root-ca-file string
K     root-dir string
K     rotate-certificates bool
K     rotate-server-certificates bool
K     runonce bool
A     runtime-config mapStringString
K     runtime-request-timeout duration
K     seccomp-default bool
C     secondary-node-eviction-rate float32
ACS   secure-port int
K     serialize-image-pulls bool
A     service-account-extend-token-expiration bool
A     service-account-issuer stringArray
A     service-account-jwks-uri string
A     service-account-key-file stringArray
A     service-account-lookup bool
C     service-account-private-key-file string
A     service-account-max-token-expiration duration
A     service-account-signing-key-file string
AC    service-cluster-ip-range string
A     service-node-port-range portRange
A     shutdown-delay-duration duration
A     storage-backend string
K     streaming-connection-idle-timeout duration
A     strict-transport-security-directives strings
K     sync-frequency duration
K     system-reserved mapStringString
K     system-reserved-cgroup string
C     terminated-pod-gc-threshold int32
ACSK  tls-cert-file string
ACSK  tls-cipher-suites strings
ACSK  tls-min-version string
ACSK  tls-private-key-file string
A     token-auth-file string
K     topology-manager-policy string
K     topology-manager-policy-options mapStringString
K     topology-manager-scope string
C     unhealthy-zone-threshold float32
C     use-service-account-credentials bool
ACSKP v Level short=v
ACSKP version version
E     advertise-client-urls string
E     auth-token string
E     auth-token-ttl uint
E     auto-compaction-mode string
E     auto-compaction-retention string
E     auto-tls bool
E     bcrypt-cost uint
E     cert-file string
E     cipher-suites string
E     client-cert-allowed-hostname string
E     client-cert-auth bool
E     client-crl-file string
E     compact-hash-check-time duration
E     config-file string
E     corrupt-check-time duration
E     cors string
E     data-dir string
E     election-timeout uint
E     enable-grpc-gateway bool
E     enable-pprof bool
E     enable-v2 bool
E     experimental-compact-hash-check-enabled bool
E     experimental-compact-hash-check-time duration
E     experimental-corrupt-check-time duration
E     experimental-initial-corrupt-check bool
E     experimental-max-learners int
E     experimental-memory-mlock bool
E     experimental-peer-skip-client-san-verification bool
E     experimental-snapshot-catchup-entries uint
E     experimental-warning-apply-duration duration
E     experimental-warning-unary-request-duration duration
E     experimental-watch-progress-notify-interval duration
E     feature-gates mapStringString
E     force-new-cluster bool
E     grpc-keepalive-interval duration
E     grpc-keepalive-min-time duration
E     grpc-keepalive-timeout duration
E     heartbeat-interval uint
E     host-whitelist string
E     initial-advertise-peer-urls string
E     initial-cluster string
E     initial-cluster-state string
E     initial-cluster-token string
E     initial-corrupt-check bool
E     initial-election-tick-advance bool
E     key-file string
E     listen-client-http-urls string
E     listen-client-urls string
E     listen-metrics-urls string
E     listen-peer-urls string
E     log-format string
E     log-level string
E     log-outputs string
E     logger string
E     max-concurrent-streams string
E     max-learners int
E     max-request-bytes uint
E     max-snapshots uint
E     max-txn-ops uint
E     max-wals uint
E     memory-mlock bool
E     metrics string
E     name string
E     peer-auto-tls bool
E     peer-cert-allowed-cn string
E     peer-cert-allowed-hostname string
E     peer-cert-file string
E     peer-client-cert-auth bool
E     peer-client-cert-file string
E     peer-client-key-file string
E     peer-crl-file string
E     peer-key-file string
E     peer-skip-client-san-verification bool
E     peer-trusted-ca-file string
E     pre-vote bool
E     quota-backend-bytes int
E     raft-read-timeout duration
E     raft-write-timeout duration
E     self-signed-cert-validity uint
E     snapshot-catchup-entries uint
E     snapshot-count uint
E     socket-reuse-address bool
E     socket-reuse-port bool
E     strict-reconfig-check bool
E     tls-max-version string
E     tls-min-version string
E     trusted-ca-file string
E     unsafe-no-fsync bool
E     wal-dir string
E     warning-apply-duration duration
E     warning-unary-request-duration duration
E     watch-progress-notify-interval duration

[field]
K     contention-profiling bool
K     enable-controller-attach-detach bool
K     event-burst int32
K     event-qps int32
K     fail-cgroupv1 bool since=31
K     fail-swap-on bool
K     hairpin-mode string
K     kernel-memcg-notification bool
K     kube-api-burst int32
K     kube-api-content-type string
K     kube-api-qps int32
K     kubelet-cgroups string
K     max-open-files int
K     oom-score-adj int32
K     qos-reserved mapStringString
K     system-cgroups string
K     volume-plugin-dir string
K     volume-stats-agg-period duration

[idle] the API server speaks HTTP/1.1 and its connections are not throttled
ACS   disable-http2-serving bool since=31
A     goaway-chance float
ACS   http2-max-streams-per-connection int
A     max-connection-bytes-per-sec int

[idle] the listening socket has fixed options
ACS   permit-address-sharing bool
ACS   permit-port-sharing bool

[idle] every log line is written at once to standard error, and -v sets one level for all modules
ACSKP log-flush-frequency duration
ACSKP log-json-info-buffer-size quantity
ACSKP log-json-split-stream bool
ACSKP log-text-info-buffer-size quantity
ACSKP log-text-split-stream bool
ACSKP vmodule vmodule

[idle] the set of metrics and their labels is fixed
ACS   allow-metric-labels stringToString
ACS   allow-metric-labels-manifest string
ACS   disabled-metrics strings
A     etcd-count-metric-poll-period duration
A     etcd-db-metric-poll-interval duration
ACSP  show-hidden-metrics-for-version string

[idle] there is no Go runtime to profile
ACS   contention-profiling bool

[idle] the API client is not rate limited
CP    kube-api-burst int32
CP    kube-api-qps float32

[idle] the client speaks JSON
CSP   kube-api-content-type string

[idle] the API server's cache and its access to etcd have one design of their own
A     delete-collection-workers int
A     lease-reuse-duration-seconds int
A     storage-initialization-timeout duration since=31
A     watch-cache bool
A     watch-cache-sizes strings

[idle] objects are stored as JSON
A     storage-media-type string

[idle] startup and shutdown follow one sequence
C     controller-shutdown-timeout duration since=35
C     controller-start-interval duration
A     livez-grace-period duration
A     shutdown-send-retry-after bool
A     shutdown-watch-termination-grace-period duration

[idle] leaders are not elected by the API server
A     coordinated-leadership-lease-duration duration since=34
A     coordinated-leadership-renew-deadline duration since=34
A     coordinated-leadership-retry-period duration since=34

[idle] requests are not passed on to other API servers
A     peer-advertise-ip string
A     peer-advertise-port string

[idle] no other release is emulated
A     emulation-forward-compatible bool since=33
A     runtime-config-emulation-forward-compatible bool since=33

[idle] there are no cloud providers
C     allow-untagged-cloud bool hidden
C     cloud-config string
K     cloud-config string until=33
A     cloud-provider-gce-l7lb-src-cidrs cidrs until=30
C     concurrent-service-syncs int32
C     configure-cloud-routes bool
C     external-cloud-volume-plugin string
C     node-sync-period duration hidden
C     route-reconciliation-period duration

[idle] this controller has a fixed number of workers
C     concurrent-device-taint-eviction-syncs int32 since=35
C     concurrent-ephemeralvolume-syncs int32
C     concurrent-resourceclaim-syncs int32 since=36
C     concurrent-serviceaccount-token-syncs int32
C     concurrent-validating-admission-policy-status-syncs int32

[idle] changes are handled as they come, without batches or periodic resyncs
P     config-sync-period duration
C     endpoint-updates-batch-period duration
C     endpointslice-updates-batch-period duration
C     min-resync-period duration
C     mirroring-endpointslice-updates-batch-period duration

[idle] the kubelet mounts volumes itself
K     experimental-mounter-path string

[idle] attachments are watched instead of polled, the recycler has fixed settings, and there are no FlexVolume plugins
C     attach-detach-reconcile-sync-period duration
C     disable-attach-detach-reconcile-sync bool
C     flex-volume-plugin-dir string
C     pv-recycler-increment-timeout-nfs int32
C     pv-recycler-minimum-timeout-hostpath int32
C     pv-recycler-minimum-timeout-nfs int32
C     pv-recycler-pod-template-filepath-hostpath string
C     pv-recycler-pod-template-filepath-nfs string
C     pv-recycler-timeout-increment-hostpath int32

[idle] unschedulable pods are retried at upstream's default interval
S     pod-max-in-unschedulable-pods-duration duration

[idle] the kubelet does not contain cAdvisor
K     application-metrics-count-limit int
KP    boot-id-file string
K     container-hints string
K     containerd string
K     containerd-namespace string
K     enable-load-reader bool
K     event-storage-age-limit string
K     event-storage-event-limit string
K     global-housekeeping-interval duration
K     housekeeping-interval duration
K     log-cadvisor-usage bool
KP    machine-id-file string
K     storage-driver-buffer-duration duration
K     storage-driver-db string
K     storage-driver-host string
K     storage-driver-table string

[idle] dead containers are collected by a fixed policy
K     maximum-dead-containers int32
K     maximum-dead-containers-per-container int32
K     minimum-container-ttl-duration duration

[idle] the kubelet's use of cgroups cannot be tuned in this way
K     runtime-cgroups string

[idle] kube-proxy has no ipvs mode
P     ipvs-exclude-cidrs strings
P     ipvs-min-sync-period duration
P     ipvs-scheduler string
P     ipvs-strict-arp bool
P     ipvs-sync-period duration
P     ipvs-tcp-timeout duration
P     ipvs-tcpfin-timeout duration
P     ipvs-udp-timeout duration

[idle] the size and strictness of the conntrack table are left to the host
P     conntrack-max-per-core int32
P     conntrack-min int32
P     conntrack-tcp-be-liberal bool

[idle] the unit file or the kubelet sets the OOM score
P     oom-score-adj int32

[idle] local traffic is always detected by the cluster CIDR
P     detect-local-mode LocalMode
P     pod-bridge-interface string
P     pod-interface-name-prefix string

[idle] the API server never uses a kubelet's read-only port
A     kubelet-read-only-port uint hidden

[idle] masquerading always uses bit 14 of the packet mark
P     iptables-masquerade-bit int32

[idle] kube-proxy takes its address from its Node
P     bind-address ip

[idle] there is no discovery service; name the members with --initial-cluster
E     discovery-dial-timeout duration
E     discovery-fallback string
E     discovery-keepalive-time duration
E     discovery-keepalive-timeout duration
E     discovery-request-timeout duration

[idle] the v2 proxy is gone, as upstream since 3.6
E     proxy-dial-timeout uint
E     proxy-failure-wait uint
E     proxy-read-timeout uint
E     proxy-refresh-interval uint
E     proxy-write-timeout uint

[idle] the database is written whole, there are no batches of a backend
E     backend-batch-interval duration
E     backend-batch-limit int
E     backend-bbolt-freelist-type string
E     experimental-backend-bbolt-freelist-type string
E     experimental-txn-mode-write-with-shared-buffer bool

[idle] a database that is read has no holes afterwards
E     bootstrap-defrag-threshold-megabytes uint
E     experimental-bootstrap-defrag-threshold-megabytes uint

[idle] a compaction is one step
E     compaction-batch-limit int
E     compaction-sleep-interval duration
E     experimental-compaction-batch-limit int
E     experimental-compaction-sleep-interval duration

[idle] the end of a downgrade is noticed when the leader asks its members for their versions
E     downgrade-check-time duration
E     experimental-downgrade-check-time duration

[idle] defragmenting takes no time that calls would have to wait for
E     experimental-stop-grpc-service-on-defrag bool

[idle] there is no distributed tracing
E     distributed-tracing-address string
E     distributed-tracing-instance-id string
E     distributed-tracing-sampling-rate int
E     distributed-tracing-service-name string
E     experimental-distributed-tracing-address string
E     experimental-distributed-tracing-instance-id string
E     experimental-distributed-tracing-sampling-rate int
E     experimental-distributed-tracing-service-name string

[idle] log files are not rotated: leave that to logrotate or the journal
E     log-rotation-config-json string

[idle] there is one level for all: --log-level
E     log-package-levels string

[idle] members of every release from 3.4 on can join
E     next-cluster-version-compatible bool

[refused] there is no Go runtime to profile
A     debug-socket-path string
ACSP  profiling bool accepts=false

[refused] there is no tracing
A     tracing-config-file string

[refused] no other release can be emulated; choose the release of the cluster instead
ACS   emulated-version strings since=31
ACS   min-compatibility-version strings since=35

[refused] the API server connects to kubelets, webhooks and etcd directly
A     egress-selector-config-file string

[refused] all resources are stored in the etcd cluster of --etcd-servers
A     etcd-servers-overrides strings

[refused] requests are not passed on to other API servers
A     peer-ca-file string

[refused] the API server signs service account tokens itself
A     service-account-signing-endpoint string since=32

[refused] the API server does not serve /logs
A     enable-logs-handler bool since=33 accepts=false

[refused] the API server uses the port that each node reports
A     kubelet-port uint hidden accepts=10250

[refused] the key exchange groups are fixed to Go's defaults
ACS   tls-curve-preferences int32Slice since=36

[refused] the component starts even if it cannot look up the cluster's client CAs
CS    authentication-tolerate-lookup-failure bool accepts=true

[refused] each port has one serving certificate
ACS   tls-sni-cert-key namedCertKey

[refused] there are no cloud providers
C     cloud-provider string accepts=external
K     cloud-provider string

[refused] there are no cloud providers, so nothing migrates to a cloud controller manager
C     enable-leader-migration bool accepts=false
C     leader-migration-config string

[refused] pod CIDRs come from --cluster-cidr
C     cidr-allocator-type string accepts=RangeAllocator

[refused] the controller manager has no volume plugins; the StorageClass `standard` provisions directories
C     enable-dynamic-provisioning bool accepts=true
C     enable-hostpath-provisioner bool accepts=false

[refused] the kubelet does not export statistics to a database
K     storage-driver-password string accepts=root
K     storage-driver-secure bool accepts=false
K     storage-driver-user string accepts=root

[refused] the self-signed serving certificate is kept in memory; use --tls-cert-file
CS    cert-dir string

[refused] the defaulted configuration cannot be written out
SP    write-config-to string

[refused] deletions always follow their propagation policy
A     enable-garbage-collector bool accepts=true

[refused] the kubelet takes no lock file
K     exit-on-lock-contention bool accepts=false
K     lock-file string

[refused] the hard eviction thresholds always count against allocatable resources
K     experimental-allocatable-ignore-eviction bool accepts=false

[refused] the volumes of terminated pods are always unmounted
K     keep-terminated-pod-volumes bool until=30 accepts=false

[refused] use --register-with-taints instead
K     register-schedulable bool until=33 accepts=true

[refused] kube-proxy has no separate initialization step
P     init-only bool accepts=false

[refused] there is no discovery service; name the members with --initial-cluster
E     discovery string
E     discovery-cacert string
E     discovery-cert string
E     discovery-endpoints string
E     discovery-insecure-skip-tls-verify bool accepts=false
E     discovery-insecure-transport bool accepts=true
E     discovery-key string
E     discovery-password string
E     discovery-proxy string
E     discovery-srv string
E     discovery-srv-name string
E     discovery-token string
E     discovery-user string

[refused] the v2 proxy is gone, as upstream since 3.6
E     proxy string accepts=off

[refused] the JSON gateway calls the server directly: it is no client of the client port
E     client-cert-file string
E     client-key-file string

[refused] leases are not checkpointed: a new leader gives them their full time
E     experimental-enable-lease-checkpoint bool accepts=false
E     experimental-enable-lease-checkpoint-persist bool accepts=false

[refused] the v2 API has a store of its own
E     experimental-enable-v2v3 string

[refused] the v2 store is kept
E     v2-deprecation string accepts=not-yet

[refused] there is no distributed tracing
E     enable-distributed-tracing bool accepts=false
E     experimental-enable-distributed-tracing bool accepts=false

[refused] log files are not rotated: leave that to logrotate or the journal
E     enable-log-rotation bool accepts=false

[refused] use --log-level=debug
E     debug bool accepts=false

[refused] use --log-outputs
E     log-output string accepts=default
"""
