# The manual as a site with search. scripts/docs builds it, and scripts/lint fails on a broken link.
site_name: kubette
hooks: [scripts/support/site_pages.py]  # It makes the paths below relative to the top of the checkout.
strict: true
validation: {absolute_links: warn, anchors: warn, omitted_files: warn, unrecognized_links: warn}
theme: {name: readthedocs, highlightjs: false}  # The site loads nothing from other hosts.
extra_css: [docs/site.css]
exclude_docs: |
  !.devcontainer
  !.github
nav:
- Overview: README.md
- docs/README.md
- Start here:
  - docs/install.md
  - docs/tour.md
  - docs/learn.md
  - docs/high-availability.md
  - docs/application.md
  - docs/go-operator.md
  - docs/production.md
  - docs/troubleshooting.md
- Reference:
  - Learn and teach:
    - docs/exercises.md
    - docs/outages.md
    - docs/teaching.md
    - manifests/examples/README.md
  - Run your software:
    - docs/coming-from-kind.md
    - docs/configuration.md
    - docs/images.md
    - docs/addons.md
    - docs/network.md
    - docs/storage.md
  - Test your software:
    - docs/operators.md
    - docs/go-tests.md
    - docs/explore.md
    - docs/explore-sample.md
    - docs/ci.md
    - docs/chaos.md
    - docs/power-cuts.md
    - docs/check.md
    - docs/clock.md
    - docs/fork.md
    - docs/scale.md
  - Operate a cluster:
    - docs/backup.md
    - docs/copy.md
    - docs/ansible.md
    - docs/monitoring.md
    - docs/move.md
    - systemd/README.md
    - docs/authentication.md
    - docs/real-components.md
  - Commands, figures and releases:
    - docs/commands.md
    - docs/python-reference.md
    - docs/figures.md
    - SECURITY.md
    - docs/upgrading.md
    - CHANGELOG.md
  - Differences from Kubernetes:
    - docs/what-works.md
    - docs/flags.md
    - components/kubette/api/FIELDS.md
    - docs/api.md
    - docs/extensions.md
    - docs/scheduler.md
    - docs/runtimes.md
    - docs/task-pages.md
    - docs/conformance.md
- Change kubette:
  - CONTRIBUTING.md
  - HACKING.md
  - tests/README.md
  - ARCHITECTURE.md
  - components/README.md
  - STYLE.md
  - scripts/README.md
  - manifests/README.md
