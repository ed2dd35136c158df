title: A flag that does not arrive
rows: [U18, N02, K05]
needs: [node01]
doctor: unit-file-changed
task: |
  On node01 somebody asked the kubelet for a longer log (--v=4) in the files of its unit, but `ps -aux` shows the old
  command line, even after a restart. Make it effective.
hints:
- The file is right (`systemctl cat kubelet`). What has systemd read?
- "`systemctl status kubelet` warns, and names the command that is missing."
- "`systemctl daemon-reload`, then `systemctl restart kubelet`: the one without the other is not enough."
setup:
  kubeadm:
  - node01: |
      mkdir -p /etc/systemd/system/kubelet.service.d
      printf '[Service]\nEnvironment=KUBELET_EXTRA_ARGS=--v=4\n' > /etc/systemd/system/kubelet.service.d/20-log.conf
  systemd:
  - node01: |
      keep /etc/systemd/system/kubelet.service
      sed -i 's/--v=2/--v=4/' /etc/systemd/system/kubelet.service
check:
- at: node01
  run: test "$(systemctl show kubelet -p NeedDaemonReload --value)" = no
  missing: systemd has not read the unit's files again
- at: node01
  run: ps -eo args | grep 'bin/kubelet' | grep -q -- --v=4
  missing: the kubelet of node01 runs without --v=4
solve:
- node01: |
    systemctl daemon-reload
    systemctl restart kubelet
reset:
- node01: |
    rm -f /etc/systemd/system/kubelet.service.d/20-log.conf
    put_back
    systemctl daemon-reload
    systemctl restart kubelet
