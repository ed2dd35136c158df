"""Holds the system calls and the functions of C libraries that Python lacks. Only this package imports `ctypes`."""
