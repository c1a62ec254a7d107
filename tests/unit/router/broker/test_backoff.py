from router.broker.backoff import HEALTHY_SECONDS, SHORT_PAUSES, Backoff


def test_after_the_first_ones_each_pause_is_up_to_twice_as_long_until_the_most() -> None:
    backoff = Backoff(3.0, lambda: 0.0)
    for most in (*[0.4] * SHORT_PAUSES, 0.8, 1.6, 3.0, 3.0):
        assert most / 2 <= backoff.seconds() <= most


def test_nobody_comes_back_at_the_same_moment() -> None:
    assert len({Backoff().seconds() for _ in range(10)}) == 10


def test_who_was_connected_for_a_while_starts_anew_and_the_pause_is_no_such_while() -> None:
    now = 0.0
    backoff = Backoff(100.0, lambda: now)
    for _ in range(SHORT_PAUSES + 8):
        now += backoff.seconds()
    assert backoff.seconds() >= 50.0
    now += 100.0 + HEALTHY_SECONDS
    assert backoff.seconds() <= 0.4
