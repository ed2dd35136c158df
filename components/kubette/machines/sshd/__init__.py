"""The SSH server for the host's ssh, scp and sftp. Its counterpart is `sshd -i`, and AsyncSSH speaks the protocol.

Nothing listens. The client starts one server for each connection as its ProxyCommand (`client_config`), and talks to it
through pipes. The server runs inside the machine, so it ends with the machine, and its tunnels begin there.

The server asks for no key, because the kernel lets only the cluster's owner and root enter a machine.
"""
