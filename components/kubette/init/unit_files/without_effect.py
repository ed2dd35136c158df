"""Pure: lists the settings that systemd 252 knows and this init does not apply.

Most of them are sandboxes and limits of the kernel's cgroups, which are the host's business. A unit that has them runs
without them, and the journal shows a warning.
"""

UNIT = frozenset(
    {
        "CollectMode",
        "FailureAction",
        "FailureActionExitStatus",
        "JobRunningTimeoutSec",
        "JobTimeoutAction",
        "JobTimeoutRebootArgument",
        "JobTimeoutSec",
        "JoinsNamespaceOf",
        "OnFailureJobMode",
        "OnSuccessJobMode",
        "PropagatesReloadTo",
        "RebootArgument",
        "ReloadPropagatedFrom",
        "StartLimitAction",
        "StopPropagatedFrom",
        "StopWhenUnneeded",
        "SuccessAction",
        "SuccessActionExitStatus",
        *(
            f"{kind}{key}"
            for kind in ("Condition", "Assert")
            for key in (
                "ACPower",
                "CPUFeature",
                "CPUPressure",
                "CPUs",
                "ControlGroupController",
                "Credential",
                "Firmware",
                "Group",
                "IOPressure",
                "KernelVersion",
                "Memory",
                "MemoryPressure",
                "NeedsUpdate",
                "OSRelease",
                "PathIsEncrypted",
                "PathIsMountPoint",
                "Security",
            )
        ),
    }
)

SERVICE = frozenset({
    "BusName", "ExitType", "FileDescriptorStoreMax", "NonBlocking", "RootDirectoryStartOnly",
    "RuntimeRandomizedExtraSec", "Sockets", "TimeoutAbortSec", "TimeoutStartFailureMode", "TimeoutStopFailureMode",
    "USBFunctionDescriptors", "USBFunctionStrings", "PermissionsStartOnly", "AmbientCapabilities", "AppArmorProfile",
    "CPUSchedulingPolicy", "CPUSchedulingPriority", "CPUSchedulingResetOnFork", "CapabilityBoundingSet",
    "CoredumpFilter", "DynamicUser", "ExecPaths", "ExecSearchPath", "ExtensionDirectories", "ExtensionImages",
    "IOSchedulingClass", "IOSchedulingPriority", "IPCNamespacePath", "KeyringMode", "LimitLOCKS", "LoadCredential",
    "LoadCredentialEncrypted", "LockPersonality", "LogExtraFields", "LogLevelMax", "LogNamespace", "LogRateLimitBurst",
    "LogRateLimitIntervalSec", "MemoryDenyWriteExecute", "MountAPIVFS", "MountFlags", "MountImages", "NUMAMask",
    "NUMAPolicy", "NetworkNamespacePath", "NoExecPaths", "PAMName", "Personality", "PrivateDevices", "PrivateIPC",
    "PrivateMounts", "PrivateNetwork", "PrivateUsers", "ProcSubset", "ProtectClock", "ProtectControlGroups",
    "ProtectHostname", "ProtectKernelLogs", "ProtectKernelModules", "ProtectKernelTunables", "ProtectProc", "RemoveIPC",
    "RestrictAddressFamilies", "RestrictFileSystems", "RestrictNamespaces", "RestrictRealtime", "RestrictSUIDSGID",
    "RootDirectory", "RootHash", "RootHashSignature", "RootImage", "RootImageOptions", "RootVerity", "SELinuxContext",
    "SecureBits", "SetCredential", "SetCredentialEncrypted", "SmackProcessLabel", "StandardInputData",
    "StandardInputText", "SyslogFacility", "SyslogLevelPrefix", "SystemCallArchitectures", "SystemCallErrorNumber",
    "SystemCallFilter", "SystemCallLog", "TTYColumns", "TTYPath", "TTYReset", "TTYRows", "TTYVHangup",
    "TTYVTDisallocate", "TimeoutCleanSec", "TimerSlackNSec", "UtmpIdentifier", "UtmpMode", "RestartKillSignal",
    "WatchdogSignal", "AllowedCPUs", "AllowedMemoryNodes", "BPFProgram", "CPUQuotaPeriodSec", "DeviceAllow",
    "DevicePolicy", "DisableControllers", "IODeviceLatencyTargetSec", "IODeviceWeight", "IOReadBandwidthMax",
    "IOReadIOPSMax", "IOWeight", "IOWriteBandwidthMax", "IOWriteIOPSMax", "IPAccounting", "IPAddressAllow",
    "IPAddressDeny", "IPEgressFilterPath", "IPIngressFilterPath", "ManagedOOMMemoryPressure",
    "ManagedOOMMemoryPressureLimit", "ManagedOOMPreference", "ManagedOOMSwap", "MemoryHigh", "MemoryLimit", "MemoryLow",
    "MemoryMin", "MemorySwapMax", "RestrictNetworkInterfaces", "SocketBindAllow", "SocketBindDeny",
    "StartupAllowedCPUs", "StartupAllowedMemoryNodes", "StartupCPUWeight", "StartupIOWeight", "CPUShares",
    "BlockIOWeight", "BlockIOAccounting",
})  # fmt: skip

SOCKET = frozenset({
    "BindToDevice", "DeferAcceptSec", "ExecStartPost", "ExecStartPre", "ExecStopPost", "ExecStopPre", "FlushPending",
    "IPTOS", "IPTTL", "KeepAliveIntervalSec", "KeepAliveProbes", "KeepAliveTimeSec", "ListenMessageQueue",
    "ListenNetlink", "ListenSpecial", "ListenUSBFunction", "Mark", "MaxConnectionsPerSource", "MessageQueueMaxMessages",
    "MessageQueueMessageSize", "PassPacketInfo", "PassSecurity", "PipeSize", "Priority", "ReceiveBuffer",
    "SELinuxContextFromNet", "SendBuffer", "SmackLabel", "SmackLabelIPIn", "SmackLabelIPOut", "SocketProtocol",
    "Symlinks", "TCPCongestion", "TimeoutSec", "Timestamping", "Transparent", "Writable",
})  # fmt: skip
