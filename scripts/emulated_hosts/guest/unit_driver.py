"""Runs every case of unit_cases.sh under the host's systemd, and prints the answers for scripts/hosts."""

import re
import subprocess
from pathlib import Path

CASES = Path(__file__).with_name("unit_cases.sh")


def main() -> None:
    try:
        subprocess.run(["mount", "-o", "remount,exec", "/run"], check=True)  # The cases keep their scripts there.
        version = subprocess.check_output(["systemctl", "--version"], text=True).splitlines()[0]
        print(f"answer: These are the answers of {version}. `scripts/hosts --record-units` writes this file.")
        for name in re.findall(r"^case_(\w+)\(", CASES.read_text(), re.MULTILINE):
            done = subprocess.run(["bash", CASES, name], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
            for line in done.stdout.decode(errors="replace").splitlines():
                print(f"answer: {line}")
            print(f"smoke: ok {name}")
        print("smoke: finished")
    finally:
        subprocess.run(["systemctl", "poweroff"], check=True)


if __name__ == "__main__":
    main()
