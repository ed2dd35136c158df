"""Holds the pure functions on Kubernetes objects in wire form that every process shares (upstream's apimachinery).

An API object is a plain dict. Code that knows its kind annotates it as `k8s.Pod`, `k8s.Container` and so on. These
TypedDicts are generated from the schemas of all releases into a stub (`k8s.pyi`), so nothing is built at import. A
`Resource[k8s.Pod]` passes the type on to the client, informers and stores. Code for any kind, such as apply, patch and
storage, uses `Object`.

mypy accepts any key in `pod.get(...)`, so our plugin (`scripts/support/mypy_fields.py`) checks those keys and the
paths of `get_in`. The key of an `in` test is not checked. Every field is optional in the types, so they do not say
whether `pod["status"]` exists. Only the most mature version of a kind has a type.
"""
