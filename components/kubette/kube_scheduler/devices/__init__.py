"""Dynamic resource allocation in the scheduler. It is loaded when the first pod asks for a device."""
