"""The node's agent: makes the machine's containers match the pods bound to it, and reports their status.

A pod comes from `sources` to its worker (`pods`), whose steps are the `agent`'s: it looks (`cri`), decides
(`decisions`), acts (`volumes`, `containers`, `probes`) and reports (`status`). Beside that: `node`, `upkeep` and
`serving`; `app` builds them all from the `configuration`. The kubelet speaks CRI to the runtime and HTTP to the API
server, and to nothing else. It works without the API server, because the API server is one of its pods. `plugins/`
finds node plugins, and `csi/` and `devices/` talk to them. `placement/` has the CPU, memory and topology managers.
`hollow/` simulates many nodes with the same decisions.

Unlike upstream, a kubelet waits a second for the runtime's socket, and longer while init is starting the runtime.
Upstream's exits at once, which would cost a boot ten seconds.
"""
