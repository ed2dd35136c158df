name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:
  schedule:
    - cron: "17 2 * * *"

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }} # A push must not cancel the night's run.
  cancel-in-progress: true

jobs:
  plan:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      commands: ${{ steps.list.outputs.commands }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: List the commands that run side by side
        id: list
        shell: bash
        run: |
          parts=$(cd tests && python3 -m harness.session.rotation)
          commands=(.ci/run "scripts/test --judges && PYTHON=~/.cache/kubette/python3.14/bin/python3.14 scripts/test")
          for part in $parts; do commands+=("scripts/test --part=$part"); done
          if [ "$GITHUB_EVENT_NAME" = schedule ]; then
            long_parts=$(cd tests && python3 -m harness.session.rotation --long)
            for part in $long_parts; do commands+=("scripts/test --long --part=$part"); done
            # This finds a new release of a dependency that breaks kubette, before the lock takes it.
            commands+=("scripts/lock --upgrade && .ci/run")
          fi
          as_json='import json, sys; print(json.dumps(sys.argv[1:]))'
          echo "commands=$(python3 -c "$as_json" "${commands[@]}")" >>"$GITHUB_OUTPUT"

  test:
    needs: plan
    runs-on: ubuntu-24.04 # Ubuntu 26.04 would apply its AppArmor profiles to curl and others in a privileged container.
    strategy:
      fail-fast: false
      matrix:
        command: ${{ fromJSON(needs.plan.outputs.commands) }}
    timeout-minutes: ${{ contains(matrix.command, '--long') && 90 || 40 }}
    # The tests need root and the judges of Debian 12. This image is Debian 12 with git and npm.
    container:
      image: node:22-bookworm
      options: --privileged --init
      volumes:
        - /tmp # A machine's overlay cannot be on the container's own.
        - /home
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          ref: ${{ github.event.pull_request.head.sha }} # GitHub's merge commit would choose another seed.
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - name: Install the Go that the example operator needs, which is newer than Debian's
        if: contains(matrix.command, '--long')
        uses: actions/setup-go@v6
        with:
          go-version-file: manifests/examples/shop-operator/go.mod
          cache: false
      - run: apt-get update && apt-get install -y python3-venv
      - name: Take over the checkout, because git refuses another user's
        run: chown -R root:root .
      - run: sh .devcontainer/enable-cgroups.sh
      - name: Allow user namespaces, which the tests of ordinary users need
        run: echo 0 >/proc/sys/kernel/apparmor_restrict_unprivileged_userns
      - name: Run ${{ matrix.command }}
        shell: bash
        run: |
          mkdir failed-tests
          (${{ matrix.command }}) 2>&1 | tee failed-tests/output.log
      - name: Keep the output, and the logs of the failed tests' clusters
        if: failure() || cancelled()
        uses: actions/upload-artifact@v7
        with:
          name: logs-${{ strategy.job-index }}-${{ github.run_attempt }}
          path: failed-tests

  action:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-latest]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: ./.github/actions/cluster
        with:
          args: --workers 1 --offline
      - run: kubectl create deployment web --image=nginx
      - run: kubectl rollout status deployment/web --timeout=2m
      - name: Check that a cluster of a later step can have limits
        run: |
          kubette doctor --host -o json | jq -e '.features[] | select(.name == "resource limits") | .works'
      - run: kubette doctor
        if: failure()
