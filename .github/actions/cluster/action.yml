name: kubette cluster
description: Starts a kubette cluster, waits until it is ready, and puts kubette and kubectl on the PATH.
inputs:
  cluster_name:
    description: The cluster's name. It overrides the name in the configuration file.
    default: ""
  config:
    description: The path of a configuration file in kubette's or kind's format.
    default: ""
  args:
    description: More flags for `kubette up`. They are split at spaces and line ends, and quotes have no meaning.
    default: ""
  kind:
    description: >-
      If true, the kind-compatible command is put on the PATH, and `kind create cluster` starts the cluster.
      `config` and `args` are then kind's.
    default: "false"
  install_only:
    description: If true, no cluster is started. GitHub's own runners are still prepared for the clusters of later steps.
    default: "false"
  rehearse:
    description: >-
      The arguments of `kubette rehearse`, such as `drain --from today.db`, which are split like `args`.
      With them, no cluster is started, and the step fails unless the maintenance would work.
    default: ""
runs:
  using: composite
  steps:
    # The inputs are passed as variables, so that the shell never reads them as code.
    - run: '"$GITHUB_ACTION_PATH/start.sh"'
      shell: bash
      env:
        INPUT_CLUSTER_NAME: ${{ inputs.cluster_name }}
        INPUT_CONFIG: ${{ inputs.config }}
        INPUT_ARGS: ${{ inputs.args }}
        INPUT_KIND: ${{ inputs.kind }}
        INPUT_INSTALL_ONLY: ${{ inputs.install_only }}
        INPUT_REHEARSE: ${{ inputs.rehearse }}
