"""`kubette rehearse`: says whether a drain, an outage, an upgrade or a restore of another cluster would work.

It runs as a process of its own, which reads the inputs of `kubette up --from` and writes no file. Each job yields
findings, and they decide the verdict. The caller needs only `request`, `report` and the modules that show a report.
"""
