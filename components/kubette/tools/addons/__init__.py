"""Add-ons: other projects' programs, run from their official images by the manifests in `manifests/addons/`.

`commands` is the entry point, and `ingress` and `registry` are the add-ons. All state is in the cluster's API, so an
interrupted command is finished by running it again.
"""
