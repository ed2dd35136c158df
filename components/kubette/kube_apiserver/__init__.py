"""The API server: one process, one write path, one watch path.

Start it for a test with `tests/harness/kube_api/apiserver.py`. By hand it needs `--etcd-servers`. If it is given no
certificate, it makes a self-signed one in `--cert-dir`, as upstream does.
"""
