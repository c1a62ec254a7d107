from router.broker.backoff import HEALTHY_SECONDS, SHORT_PAUSES, Backoff


def test_the_reconnect_backoff_doubles_after_the_first_attempts_up_to_its_maximum() -> None:
    backoff = Backoff(3.0, lambda: 0.0)
    for most in (*[0.4] * SHORT_PAUSES, 0.8, 1.6, 3.0, 3.0):
        assert most / 2 <= backoff.seconds() <= most


def test_the_reconnect_backoff_has_random_jitter() -> None:
    assert len({Backoff().seconds() for _ in range(10)}) == 10


def test_the_reconnect_backoff_resets_only_after_a_lasting_connection() -> None:
    now = 0.0
    backoff = Backoff(100.0, lambda: now)
    for _ in range(SHORT_PAUSES + 8):
        now += backoff.seconds()
    assert backoff.seconds() >= 50.0
    now += 100.0 + HEALTHY_SECONDS
    assert backoff.seconds() <= 0.4


def test_the_default_reconnect_backoff_stays_within_two_seconds_however_long_the_outage() -> None:
    backoff = Backoff(clock=lambda: 0.0)
    assert max(backoff.seconds() for _ in range(100)) <= 2.0
