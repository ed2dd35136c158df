name: Bug report
description: Something fails, or behaves differently from Kubernetes.
body:
  - type: markdown
    attributes:
      value: Please report a vulnerability privately, as SECURITY.md describes.
  - type: textarea
    id: steps
    attributes:
      label: What happened?
      description: Give the commands from `kubette up` on, what they printed, and what you expected.
    validations:
      required: true
  - type: textarea
    id: host
    attributes:
      label: Version and host
      description: Paste the output of `kubette version` and `uname -rm`. Name your distribution, and say if you were root.
    validations:
      required: true
  - type: textarea
    id: doctor
    attributes:
      label: Diagnosis
      description: Paste the output of `kubette doctor`. If you have no cluster, use `kubette doctor --host`.
      render: text
    validations:
      required: true
  - type: textarea
    id: logs
    attributes:
      label: Logs
      description: >-
        Run `kubette logs --export kubette-logs` and `tar -czf kubette-logs.tar.gz kubette-logs`, and attach the archive.
        Read the logs first, because they include what your pods printed.
        If a new cluster fails to start, `kubette up --retain` keeps it for the export.
