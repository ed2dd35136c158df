"""The main jobs, which CI runs for every change. `scripts/test --main` runs them too."""

FILES = (
    # A new ordinary user types the README in a read-only checkout. That user's cluster then gets a network fault,
    # a disk fault, a rollback and an exercise.
    "tests/e2e/main/test_new_user.py",
    # A wheel is installed for the newest Python, outside the checkout, and runs a Deployment.
    "tests/e2e/main/test_wheel.py",
    # Three control planes are upgraded with kubeadm, lose a machine, and are restored while etcd is down.
    "tests/e2e/main/test_three_control_planes.py",
    # A cluster of units is stopped, edited and restarted with systemctl, and is operated from the web page.
    "tests/e2e/main/test_units.py",
    # The data of each stored format opens.
    "tests/e2e/lifecycle/test_formats.py",
    # The explorer finds a planted bug.
    "tests/e2e/main/test_finding.py",
    # The Go package passes its tests on a cluster.
    "tests/e2e/library/test_go_package.py",
)
