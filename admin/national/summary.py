"""Formats the summary that ends an import's report, for the team that approves the migration."""

from collections import Counter
from collections.abc import Iterator

from admin.national.findings import ImportFindings
from admin.national.merge import nexsis_vhost
from admin.national.published import GENERATION_NAMES, NEWEST_RELEASE, NEXSIS, SHIPPED_RELEASE
from router.core.directory.version import Content


def summary(content: Content, findings: ImportFindings) -> Iterator[str]:
    """Yield lines on what the directory now has, what was assumed, and what will differ."""
    sections = {
        "Made": _made(content),
        "Assumed": _assumed(content, findings),
        "Different": _different(content),
    }
    yield "Summary to sign off:"
    for title, sentences in sections.items():
        yield f"  {title}:"
        yield from (f"    {sentence}." for sentence in sentences)


def _made(content: Content) -> Iterator[str]:
    yield f"{_counted(len(content.clients), 'client')} on {_counted(len(content.vhosts), 'vhost')}"
    receiving = Counter(
        vhost for client in content.clients for vhost in client.receives or client.vhosts
    )
    for vhost in content.vhosts:
        yield (
            f"{vhost.name} (pack {vhost.pack}) delivers to "
            f"{_counted(receiving[vhost.name], 'client')}"
        )
    if vhost_name := nexsis_vhost(content.clients):
        yield f"Messages for fire services go to NexSIS ({NEXSIS.id}) on {vhost_name}"


def _assumed(content: Content, findings: ImportFindings) -> Iterator[str]:
    rules, unapplied, to_check = (
        len(each.texts()) for each in (findings.rules, findings.unapplied, findings.to_check)
    )
    yield (
        f"See above: {_counted(rules, 'national rule')}, {unapplied} not applied, "
        f"{to_check} to check"
    )
    vhost_name = nexsis_vhost(content.clients)
    if any(
        vhost.name == vhost_name and vhost.pack == GENERATION_NAMES["vactive"]
        for vhost in content.vhosts
    ):
        yield (
            f"Warning: NexSIS gets vehicles (RC-RI) as in release {SHIPPED_RELEASE} of the "
            f"models. Release {NEWEST_RELEASE} refuses them. If NexSIS runs that, make its pack "
            "and import again with --nexsis-pack"
        )


def _different(content: Content) -> Iterator[str]:
    readers = [client for client in content.clients if client.reports]
    without_notices = sum(not client.notices for client in readers)
    if without_notices:
        yield (
            f"Overdue notices are off for {_counted(without_notices, 'client')}, as on the "
            "national hub: nobody tells them that a case was not acknowledged. To turn them on, "
            "run `hubex clients import --notices FILE...`"
        )
    if with_notices := len(readers) - without_notices:
        yield (
            "Overdue notices, which the national hub does not send, "
            f"are on for {_counted(with_notices, 'client')}"
        )
    yield "Error reports are in French and English, and do not quote the message"
    yield "Most AMQP headers are removed, and a body may have 1 MiB at most"
    yield "docs/reference/national.md#what-differs has the whole list"


def _counted(count: int, noun: str) -> str:
    return f"{count} {noun}" if count == 1 else f"{count} {noun}s"
