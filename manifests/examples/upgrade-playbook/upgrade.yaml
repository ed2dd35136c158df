# Upgrades a kubeadm cluster to the release in the variable "version", and reboots each machine in turn.
# Nothing here is special to kubette. If a run is interrupted, the next run continues it.
- name: Upgrade kubeadm, the control plane and the kubelets' configuration
  hosts: control_planes:workers
  serial: 1
  become: true
  gather_facts: false
  vars: &variables
    first: "{{ groups.control_planes[0] }}"
    minor: "{{ version.split('.')[:2] | join('.') }}"
    kubectl: kubectl --kubeconfig /etc/kubernetes/admin.conf
    finished: /var/lib/upgraded-to-{{ version }}
  tasks:
    - name: Select the repository of the new release
      ansible.builtin.replace:
        path: /etc/apt/sources.list.d/kubernetes.list
        regexp: /v1\.\d+/
        replace: /v{{ minor }}/
      register: repository

    - name: Install kubeadm
      ansible.builtin.apt:
        name: kubeadm={{ version }}-*
        update_cache: true
        allow_change_held_packages: true
      # Check mode has not selected the repository, so apt would not find the package.
      when: &can_install not (ansible_check_mode and repository.changed)

    - name: Run kubeadm upgrade
      ansible.builtin.shell:
        cmd: >-
          kubeadm upgrade {{ 'apply --yes v' + version if inventory_hostname == first else 'node' }}
          && touch {{ finished }}.kubeadm
        creates: "{{ finished }}.kubeadm"

# The kubelets come last, because none may be newer than an API server.
- name: Upgrade the kubelets, and reboot
  hosts: control_planes:workers
  serial: 1
  become: true
  gather_facts: false
  vars: *variables
  tasks:
    - name: Find out whether this machine is finished
      ansible.builtin.stat:
        path: "{{ finished }}"
      register: record

    - name: Take the machine out of service, upgrade it, and bring it back
      when: not record.stat.exists
      block:
        - name: Drain the node
          ansible.builtin.command: >-
            {{ kubectl }} drain {{ inventory_hostname }} --ignore-daemonsets --delete-emptydir-data --timeout 5m
          delegate_to: "{{ first }}"

        - name: Install the kubelet and kubectl
          ansible.builtin.apt:
            name: ["kubelet={{ version }}-*", "kubectl={{ version }}-*"]
            allow_change_held_packages: true
          when: *can_install

        - name: Hold the packages
          ansible.builtin.dpkg_selections:
            name: "{{ item }}"
            selection: hold
          loop: [kubeadm, kubelet, kubectl]

        - name: Start the kubelet at each boot
          ansible.builtin.systemd:
            name: kubelet
            enabled: true
            daemon_reload: true

        - name: Reboot
          ansible.builtin.reboot:

        # An API server is ready only if its member of etcd is, so the next reboot cannot break the quorum.
        - name: Wait for this machine's API server
          ansible.builtin.uri:
            url: https://{{ inventory_hostname }}:6443/readyz
            ca_path: /etc/kubernetes/pki/ca.crt
          register: response
          until: response is succeeded
          retries: 60
          delay: 3
          when: "'control_planes' in group_names"

        - name: Wait until the new kubelet is ready
          ansible.builtin.command: "{{ kubectl }} wait node/{{ inventory_hostname }} --for {{ item }} --timeout 5m"
          loop: ["jsonpath={.status.nodeInfo.kubeletVersion}=v{{ version }}", condition=Ready]
          delegate_to: "{{ first }}"
          changed_when: false

        - name: Uncordon the node
          ansible.builtin.command: "{{ kubectl }} uncordon {{ inventory_hostname }}"
          delegate_to: "{{ first }}"

        - name: Record that this machine is finished
          ansible.builtin.copy:
            dest: "{{ finished }}"
            content: ""
            mode: "0644"
