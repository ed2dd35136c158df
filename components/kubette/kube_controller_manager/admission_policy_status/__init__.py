"""The status of ValidatingAdmissionPolicies: whether their expressions fit the kinds that they are about."""
