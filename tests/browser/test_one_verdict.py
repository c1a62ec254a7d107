"""The server of "Vérifier", `hubex validate` and a running hub give one verdict."""

from pathlib import Path

from tests.support.hub import A, B
from tests.support.ihm import Site
from tests.support.saved_samples import errors_by_command, errors_by_page, saved_samples


def test_a_running_hub_delivers_exactly_the_samples_that_the_checks_call_valid(
    site: Site, tmp_path: Path
) -> None:
    sender, recipient = site.hub.party(A), site.hub.party(B)
    samples = saved_samples(A, B)
    for sample, errors in zip(samples, errors_by_command(samples, tmp_path), strict=True):
        assert errors_by_page(sample, site.url) == errors, sample.name
        if errors and sample.kind == "info":
            continue  # the hub parks a bad error report, and does not answer it
        sender.send(sample.body, key=sender.key(sample.kind), content_type=sample.content_type)
        party, kind = (sender, "info") if errors else (recipient, sample.kind)
        assert party.amqp.take(party.inbox(kind), 30.0), (sample.name, errors)
    site.hub.quiet(sender, recipient)
