"""Asks the broker's nodes for the chains that they have believed of their links' partners.

A node leaves these in its folder of revocation lists, but on Kubernetes it cannot write there
(docs/how-to/fetch-revocation-lists.md#a-links-partner).
"""

import ssl
from collections.abc import Mapping, Sequence

from deploy.pki.fetching import PARTNERS, SOURCE
from router.broker.node_report import ListedNode


def with_partners(files: Mapping[str, bytes], nodes: Sequence[ListedNode]) -> dict[str, bytes]:
    """Return the broker's `files`, and the file `PARTNERS` as these nodes would write it.

    The chains of the last fetch stay unless every node has reported.
    """
    reports = [guard.partners if (guard := node.guard()) else None for node in nodes]
    ders = {der for report in reports for der in report or ()}
    kept = b"" if reports and None not in reports else files.get(SOURCE + PARTNERS, b"")
    pems = (ssl.DER_cert_to_PEM_cert(der).encode() for der in sorted(ders))
    return {**files, PARTNERS: kept + b"".join(pem for pem in pems if pem not in kept)}
