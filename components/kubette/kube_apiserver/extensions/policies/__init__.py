"""Runs admission policies, which are validations and mutations written in CEL (apiserver's admission/plugin/policy)."""
