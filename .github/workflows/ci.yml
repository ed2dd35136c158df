name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    # The tests need root and the judges of Debian 12. This image is Debian 12 with git and npm.
    container:
      image: node:22-bookworm
      options: --privileged --init
      volumes:
        - /tmp # A machine's overlay cannot be on the container's own.
        - /home
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: apt-get update && apt-get install -y python3-venv
      - name: Take over the checkout, because git refuses another user's
        run: chown -R root:root .
      - run: sh .devcontainer/enable-cgroups.sh
      - run: .ci/run

  action:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: ./.github/actions/cluster
        with:
          args: --workers 1 --offline
      - run: kubectl create deployment web --image=nginx
      - run: kubectl rollout status deployment/web --timeout=2m
      - run: kubette doctor
        if: failure()
