# The modules with which playbooks prepare a node for kubeadm, except those for packages.
- hosts: all
  become: true
  handlers:
    - name: Restart the timer
      ansible.builtin.systemd: {name: tidy.timer, state: restarted, daemon_reload: true}
  tasks:
    - ansible.builtin.assert:
        that:
          - ansible_facts.service_mgr == "systemd"
          - ansible_facts.default_ipv4.address is match("192.168.56.")
          - ansible_facts.hostname == inventory_hostname
    - ansible.builtin.hostname: {name: "{{ inventory_hostname }}"}
    - ansible.builtin.group: {name: kube, system: true}
    - ansible.builtin.user: {name: kube, group: kube, system: true, shell: /usr/sbin/nologin}
    - ansible.builtin.file: {path: /opt/kube, state: directory, owner: kube, mode: "0750"}
    - ansible.builtin.lineinfile: {path: /etc/hosts, line: 192.168.56.200 registry.test}
    - ansible.builtin.replace: {path: /etc/fstab, regexp: '^([^#].*\sswap\s.*)$', replace: '# \1'}
    - ansible.builtin.copy: {dest: /etc/sudoers.d/kube, content: "kube ALL=(ALL) /bin/true\n", validate: visudo -cf %s}
    - ansible.posix.mount: {name: swap, fstype: swap, state: absent}
    - ansible.posix.mount: {path: /mnt/scratch, src: tmpfs, fstype: tmpfs, state: mounted}
    - ansible.builtin.stat: {path: /proc/modules}
      register: modules
    - community.general.modprobe: {name: overlay}
      when: modules.stat.exists
    - ansible.posix.sysctl: {name: "{{ item }}", value: "1", sysctl_set: true, sysctl_file: /etc/sysctl.d/k8s.conf}
      loop: [net.ipv4.ip_forward, vm.swappiness]
    - community.general.timezone: {name: Europe/Paris}
    - ansible.builtin.copy: {dest: "/etc/systemd/system/{{ item.key }}", content: "{{ item.value }}"}
      with_dict:
        tidy.service: "[Service]\nType=oneshot\nExecStart=/bin/true\n"
        tidy.timer: "[Timer]\nOnCalendar=Mon *-*-1,2,3,4,5,6,7 03:00:00\n[Install]\nWantedBy=multi-user.target\n"
      notify: Restart the timer
    - ansible.builtin.systemd: {name: tidy.timer, enabled: true, state: started, daemon_reload: true}
    - ansible.builtin.systemd: {name: swap.target, masked: true, daemon_reexec: true}
    - ansible.builtin.service: {name: containerd, enabled: true, state: started}
    - ansible.builtin.service_facts:
    - ansible.builtin.assert:
        that: ansible_facts.services["containerd.service"].state == "running"
    - ansible.builtin.wait_for: {path: /run/containerd/containerd.sock, timeout: 30}
    - ansible.builtin.fetch: {src: /etc/hostname, dest: "{{ inventory_dir }}/fetched"}
    - ansible.builtin.command: {cmd: touch /opt/kube/done, creates: /opt/kube/done}
      async: 60
      poll: 1
      when: not ansible_check_mode
