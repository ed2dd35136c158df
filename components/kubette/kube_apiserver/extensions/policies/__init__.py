"""Admission policies: rules and changes written in CEL, which the server runs itself (apiserver's
admission/plugin/policy).
"""
