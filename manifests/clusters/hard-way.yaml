# The four machines with which "Kubernetes The Hard Way" begins. They get the addresses 192.168.56.11 to 14.
apiVersion: kubette.io/v1alpha1
kind: Cluster
name: hard-way
style: systemd
machinesOnly: true
machines:
- {name: server, role: control-plane}
- name: node-0
- name: node-1
- name: jumpbox
