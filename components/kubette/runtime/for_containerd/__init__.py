"""The catalogue for a machine whose runtime is the real containerd: the control plane is made of its images there too.

containerd pulls them from a registry on the machine's loopback (`registry`). They hold a few small files and a mark
(`packing`). The machine's /usr, Python and our programs (`parts`) are mounted into a container with that mark, by a
step between containerd and runc (`bundle`).
"""
