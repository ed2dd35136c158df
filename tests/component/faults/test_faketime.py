"""The manual's recipe for libfaketime lets Python, Java and Node.js see a step of the clock, and still wait."""

import os
import re
import subprocess
import sys
import time
from pathlib import Path

import pytest
import yaml

from harness.documents.documentation import ROOT

YEAR_S = 365 * 24 * 3600
# Each program prints its time, and how many seconds three different waits of 0.3 s have taken.
PYTHON = """
import asyncio, threading, time
{workaround}
began = time.time()
time.sleep(0.3)
threading.Event().wait(0.3)
asyncio.run(asyncio.sleep(0.3))
print(began, time.time() - began)
"""
JAVA = """
public class Waits {
    public static void main(String[] arguments) throws Exception {
        long began = System.currentTimeMillis();
        Object lock = new Object();
        synchronized (lock) { lock.wait(300); }
        Thread.sleep(300);
        new java.util.concurrent.CountDownLatch(1).await(300, java.util.concurrent.TimeUnit.MILLISECONDS);
        System.out.println(began / 1000 + " " + (System.currentTimeMillis() - began) / 1000.0);
    }
}
"""
NODE = """
const began = Date.now();
Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 300);
setTimeout(() => setTimeout(() => console.log(began / 1000, (Date.now() - began) / 1000), 300), 300);
"""


@pytest.mark.parametrize(
    ("command", "file", "source"),
    [
        pytest.param(sys.executable, "waits.py", PYTHON, marks=pytest.mark.needs("faketime"), id="python"),
        pytest.param("java", "Waits.java", JAVA, marks=pytest.mark.needs("faketime", "java"), id="java"),
        pytest.param("node", "waits.js", NODE, marks=pytest.mark.needs("faketime", "node"), id="node"),
    ],
)
def test_a_program_sees_the_step_and_its_waits_take_their_time(tmp_path, command, file, source):
    page = (ROOT / "docs/clock.md").read_text()
    recipe = yaml.safe_load(re.search(r"```yaml\n(.*?)```", page, re.DOTALL)[1])
    variables = {each["name"]: each["value"] for each in recipe["containers"][0]["env"]}
    (library,) = Path("/usr/lib").glob(f"*/faketime/{Path(variables['LD_PRELOAD']).name}")
    variables |= {"LD_PRELOAD": str(library), "FAKETIME_TIMESTAMP_FILE": str(tmp_path / "faketime")}
    (tmp_path / "faketime").write_text(f"+{YEAR_S}\n")
    (tmp_path / file).write_text(source.replace("{workaround}", re.search(r"`(time.sleep = .*?)`", page)[1]))

    earliest = time.time()
    printed = subprocess.check_output([command, tmp_path / file], env=os.environ | variables, text=True, timeout=120)

    began, waited_s = map(float, printed.split())
    assert earliest - 1 <= began - YEAR_S <= time.time()
    assert waited_s > 0.85
