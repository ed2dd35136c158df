"""What events say, release by release."""

from kubette.kubelet.containers import event_texts


def test_event_texts_are_those_of_the_release() -> None:
    assert [event_texts.created(r, "web") for r in ((1, 30), (1, 32), (1, 35))] == [
        "Created container web",
        "Created container: web",
        "Container created",
    ]
    assert (
        event_texts.pulled((1, 31), "nginx", 1.25, 2.5, 7)
        == 'Successfully pulled image "nginx" in 1.25s (2.5s including waiting). Image size: 7 bytes.'
    )
    assert (
        event_texts.crash_loop(20, "web", "web_default(1)")
        == "back-off 20s restarting failed container=web pod=web_default(1)"
    )
