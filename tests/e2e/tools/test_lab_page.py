"""A learner takes an exercise and sits a short exam in Chromium. KUBETTE_PICTURES is as in test_ui.py."""

import json
import re
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from playwright.sync_api import Page, expect

from harness.clusters import lab_errors, lab_variants
from harness.clusters.cluster import Cluster
from harness.clusters.learner import TIMEOUT_S, lab
from harness.documents import page as pages
from harness.documents.page import button, judge_looks, region
from harness.processes.eventually import eventually

pytestmark = [pytest.mark.long, pytest.mark.needs("chromium")]


@pytest.fixture(scope="module")
def mine(new_cluster: Callable[..., Cluster]) -> Iterator[Cluster]:
    cluster = new_cluster("school")
    cluster.up("--workers=1")
    yield cluster
    cluster.remove()


@pytest.fixture(scope="module")
def page(mine: Cluster) -> Iterator[Page]:
    with pages.served(mine) as served, pages.chromium() as browser, pages.opened(browser, served.url) as found:
        button(found, "Lab").click()
        yield found


def type_in_shell(page: Page, line: str, response: str) -> None:
    if region(page, "Shell").count():
        button(page, "Close Shell").click()
        expect(region(page, "Shell")).to_have_count(0)
    button(page, "Shell").click()
    expect(region(page, "Shell")).to_contain_text("root@controlplane")
    page.keyboard.type(line)
    page.keyboard.press("Enter")
    expect(region(page, "Shell")).to_contain_text(response)


def open_task(page: Page, number: str) -> None:
    button(page, f"Task {number}").click()
    heading = page.get_by_role("heading", name=f"Task {number} of")
    if not heading.text_content().endswith("· open"):
        button(page, "Open this task").click()
    expect(heading).to_contain_text("· open", timeout=1000 * TIMEOUT_S)


def test_an_exercise_is_done_beside_the_picture_and_counted(page: Page) -> None:
    expect(page.get_by_role("list", name="Famous outages").get_by_role("listitem")).to_have_count(8)
    page.get_by_role("button", name="A node gets no new pods").click()
    button(page, "Start").click()
    expect(region(page, "node01")).to_contain_text("Cordoned")
    button(page, "Hint").click()
    expect(region(page, "Details")).to_contain_text("What does kubectl get nodes show")
    button(page, "Check").click()
    expect(region(page, "The grader's word").locator(".badge")).to_have_text("not finished yet")
    judge_looks(page, "exercise")
    type_in_shell(page, "kubectl uncordon node01 && kubette lab check", "uncordon: done")
    expect(button(page, "Next exercise")).to_be_visible()
    expect(region(page, "Explanation")).to_contain_text("The usual mistake")
    button(page, "Close Shell").click()
    button(page, "Reset").click()
    expect(page.get_by_role("progressbar", name="architecture")).to_have_attribute("value", "1")
    judge_looks(page, "course")


@lab_errors.marker("outage-zalando-dns")
def test_a_reload_during_the_setup_of_an_outage_neither_offers_a_check_nor_advises_a_reset(page: Page, mine: Cluster):
    page.get_by_role("button", name="The front page fails for everybody").click()
    button(page, "Start").click()
    eventually((mine.home / mine.name / "lab.json").exists)
    page.reload()
    button(page, "Lab").click()
    expect(region(page, "Details")).to_contain_text("being set up")
    expect(button(page, "Check")).to_be_disabled()
    assert "is still being set up" in mine.run("lab", "check").stderr
    expect(button(page, "Reset")).to_be_enabled(timeout=1000 * TIMEOUT_S)
    expect(region(page, "Details")).not_to_contain_text("The outage has not begun yet")
    button(page, "Reset").click()
    expect(button(page, "Start an exam")).to_be_enabled(timeout=1000 * TIMEOUT_S)


@pytest.mark.timeout(1800)  # It boots the cluster three times.
def test_a_short_exam_is_sat_in_any_order(page: Page, mine: Cluster, tmp_path: Path) -> None:
    for name in ("apiserver-etcd-port", "uncordon", "claim-pending"):
        (tmp_path / f"{name}.yaml").write_text(json.dumps(lab_variants.document(name, seed=0)))
    listed = lab(mine, "exam", str(tmp_path), "--tasks=3", "--time=30m")
    numbers = {topic: number for number, topic in re.findall(r"^(\d) +(\w+)", listed, re.MULTILINE)}
    expect(page.get_by_role("heading", name="Task 1 of")).to_contain_text("· open")
    expect(page.get_by_role("timer")).to_contain_text("0:2")

    # This task's API server is down, and the learner leaves it so.
    open_task(page, numbers["troubleshooting"])
    type_in_shell(page, "echo 2389 > clue; kubette lab hint", "an exam is under way")
    open_task(page, numbers["architecture"])
    expect(region(page, "node01")).to_contain_text("Cordoned")
    type_in_shell(page, "kubectl uncordon node01", "uncordoned")
    judge_looks(page, "exam")

    page.reload()
    button(page, "Lab").click()
    open_task(page, numbers["troubleshooting"])
    repair = "sed -i s/:$(cat clue)/:2379/ /etc/kubernetes/manifests/kube-apiserver.yaml"
    type_in_shell(page, f"{repair}; until kubectl get nodes; do sleep 2; done", "ROLES")
    button(page, "Close Shell").click()
    button(page, "Finish the exam").click()
    button(page, "Finish and show my score").click()
    expect(region(page, "Details")).to_contain_text("You have passed, with a score of 85%")
    expect(page.get_by_role("list", name="Domains").locator(".number")).to_have_text(["100%", "100%", "0%"])
    page.get_by_text("A node gets no new pods").click()
    expect(page.get_by_role("group", name="Solution")).to_contain_text("kubectl uncordon")
    was_opened = numbers["storage"] == "1"  # An exam opens its first task by itself.
    assert ("delete pvc reports" in region(page, "Details").text_content()) == was_opened
    judge_looks(page, "result")
    button(page, "Back to the course").click()
    expect(button(page, "Start an exam")).to_be_enabled(timeout=1000 * TIMEOUT_S)


@lab_errors.marker(*lab_errors.PROVOKED)  # The exam draws its tasks at random.
def test_the_page_starts_a_whole_exam(page: Page) -> None:
    button(page, "Start an exam").click()
    expect(page.get_by_role("group", name="Tasks").get_by_role("button")).to_have_count(16, timeout=1000 * TIMEOUT_S)
    expect(page.get_by_role("timer")).to_contain_text("1:5")
    button(page, "Task 7").click()
    judge_looks(page, "whole-exam")
