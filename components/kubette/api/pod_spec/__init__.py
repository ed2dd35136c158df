"""Pure: the defaults and the validation of a pod's spec, in a pod or in a template.

The API server applies them to what it stores, and the kubelet to its static pods.
"""
