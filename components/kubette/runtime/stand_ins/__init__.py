"""Stand-ins: small programs that play an image's part where the machine does not have the real one.

The image catalogue names them, and every pull says so. Each keeps to what people use the image for in a cluster: its
port, its page, its log format, its signals. They import little, so that they start fast and fit into small
memory limits.
"""
