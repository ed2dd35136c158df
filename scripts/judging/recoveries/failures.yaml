# Failures with their recoveries. failures.py explains the keys, and helpers.sh has the words of the scripts.

reasons:
- &sooner Our programs start sooner, and our clients retry within seconds while client-go waits for up to a minute.
- &shorter Our etcd and API server stop and start sooner, so the outage is too short to restart other components.
- &dropped A kubelet drops some events while its API server fails, and ours does not drop the same ones.
- &sandbox Our kubelet removes a static pod's sandbox with its manifest. Upstream's may find it again a minute later.
- &shim >-
  When the servers' containerd 1.7 restarts, it takes kube-proxy's shim for a leaked one, and that pod starts again.
  We have not found out why.

failures:
  node-components-killed:
    steps:
      0: {w1: crash kubelet; crash_web}
      35: {w1: crash containerd}
      55: {w1: crash kube-proxy}
      60: {cp1: replace_web}
    ends_s: 90
    known:
    - {reason: *shim, about: kube-proxy-w1}
  control-plane-components-killed:
    steps:
      0: {cp1: crash kube-scheduler; crash kube-controller-manager; grow}
      40: {cp1: crash etcd}
      70: {cp1: crash kube-apiserver}
      120: {cp1: replace_web}
    ends_s: 150

  kubelet-frozen:
    workers: 2
    steps: {0: {w1: freeze kubelet}, 120: {w1: thaw kubelet}}
    ends_s: 180
  kubelet-stopped:
    workers: 2
    steps: {0: {w1: systemctl stop kubelet}, 5: {w1: crash_web}, 120: {w1: systemctl start kubelet}}
    ends_s: 180

  containerd-frozen:
    workers: 2
    steps: {0: {w1: freeze containerd}, 210: {w1: thaw containerd}}
    ends_s: 280
  containerd-stopped:
    workers: 2
    steps: {0: {w1: systemctl stop containerd}, 120: {w1: systemctl start containerd}}
    ends_s: 190
    known:
    - {reason: *shim, about: kube-proxy-w1|w1 Starting}

  kube-proxy-frozen:
    steps: {0: {w1: freeze kube-proxy}, 10: {cp1: replace_web}, 120: {w1: thaw kube-proxy}}
    ends_s: 150
  kube-proxy-stopped:
    steps:
      0: {cp1: 'kubectl -n kube-system patch ds kube-proxy -p ''{"spec":{"template":{"spec":{"nodeSelector":{"no":"ne"}}}}}'''}
      10: {cp1: replace_web}
      120: {cp1: kubectl -n kube-system rollout undo ds kube-proxy}
    ends_s: 150

  scheduler-frozen:
    steps: {0: {cp1: freeze kube-scheduler; grow}, 150: {cp1: thaw kube-scheduler}}
    ends_s: 200
  scheduler-stopped:
    steps: {0: {cp1: stop_pods kube-scheduler}, 25: {cp1: grow}, 120: {cp1: start_pods kube-scheduler}}
    ends_s: 180
    known:
    - {reason: *sooner, during: [120, 160]}

  controller-manager-frozen:
    steps: {0: {cp1: freeze kube-controller-manager; grow}, 70: {cp1: thaw kube-controller-manager}}
    ends_s: 130
  controller-manager-stopped:
    steps:
      0: {cp1: stop_pods kube-controller-manager}
      25: {cp1: replace_web}
      120: {cp1: start_pods kube-controller-manager}
    ends_s: 180
    known:
    - {reason: *sooner, during: [120, 160]}

  api-server-frozen:
    steps: {0: {cp1: freeze kube-apiserver}, 170: {cp1: thaw kube-apiserver; grow}}
    ends_s: 230
    known:
    - {reason: *sooner, during: [120, 210]}
  api-server-stopped:
    steps: {0: {cp1: stop_pods kube-apiserver}, 30: {w1: crash_web}, 120: {cp1: start_pods kube-apiserver}, 170: {cp1: grow}}
    ends_s: 220
    known:
    - {reason: *sooner, during: [120, 210]}

  etcd-frozen:
    steps: {0: {cp1: freeze etcd}, 60: {cp1: thaw etcd}, 110: {cp1: grow}}
    ends_s: 150
  etcd-stopped:
    steps: {0: {cp1: stop_pods etcd}, 135: {cp1: start_pods etcd}, 220: {cp1: grow}}
    ends_s: 260
    known:
    - {reason: *sooner, during: [135, 240]}
    - {reason: *dropped, about: kube-apiserver-cp1 Killing}

  worker-rebooted:
    steps: {0: {w1: reboot_soon}}
    ends_s: 100
  worker-without-power:
    workers: 2
    steps: {0: {cut_power: w1}, 120: {power_on: w1}}
    ends_s: 190
  control-plane-without-power:
    steps: {0: {cut_power: cp1}, 60: {power_on: cp1}, 120: {cp1: grow}}
    ends_s: 160
  worker-partitioned:
    workers: 2
    steps: {0: {partition: w1}, 120: {reconnect: w1}}
    ends_s: 210
  clock-wrong:
    workers: 2
    steps: {0: {clock_ahead: w1}, 30: {clock_right: w1}, 130: {cp1: grow}}
    ends_s: 160

  leader-without-power:
    control_planes: 3
    steps: {0: {cut_power: cp1}, 10: {cp2: grow}, 90: {power_on: cp1}}
    ends_s: 160
    known:
    - {reason: *dropped, about: cp1 NodeReady}
  quorum-lost:
    control_planes: 3
    steps: {0: {cut_power: cp2 cp3}, 70: {power_on: cp2 cp3}, 160: {cp1: grow}}
    ends_s: 200
    known:
    - {reason: *sooner, during: [70, 140]}
    - {reason: *shorter, about: kube-apiserver-cp1 (restarts|Killing)}

  restored:
    steps:
      0: {cp1: ask_etcd snapshot save /root/snapshot.db >/dev/null; grow; replace_web}
      20:
        cp1: |
          stop_pods kube-apiserver kube-controller-manager kube-scheduler
          await_end kube-apiserver kube-controller-manager kube-scheduler
          restore --bump-revision=1000000000 --mark-compacted
      70:
        cp1: start_pods kube-apiserver kube-controller-manager kube-scheduler; systemctl restart kubelet
        w1: systemctl restart kubelet
      150: {cp1: grow}
    ends_s: 180
    known:
    - {reason: *sooner, during: [70, 150]}
    - {reason: *sandbox, about: kube-apiserver-cp1 SandboxChanged}

  upgrade-interrupted:
    steps:
      0: {cp1: upgrade_killed_after 'Moving new manifest.*kube-apiserver'}
      190: {cp1: outcome_of_upgrade}
      290: {cp1: grow}
    ends_s: 320
    known:
    - {reason: *shorter, during: [10, 260]}
    - {reason: *shorter, about: ^leader of}
  upgrade-with-dead-member:
    control_planes: 3
    steps:
      0: {cut_power: cp3}
      65: {cp1: outcome_of_upgrade}
      90: {power_on: cp3}
      130: {cp1: outcome_of_upgrade}
    ends_s: 320
    known:
    - {reason: *sooner, during: [90, 130]}
    - {reason: *shorter, about: '^kube-[a-z-]+-cp1', during: [130, 315]}
    - {reason: *dropped, about: cp3 NodeReady|kube-controller-manager-cp1 Killing}
