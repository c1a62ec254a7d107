"""The realistic mix of `hubex bench compare` and `sweep`.

All shares are an assumption: we know of no published figures on the national hub's traffic.
docs/how-to/contributors/measure.md#the-realistic-mix gives the reasoning.
"""

from typing import Final

from msgspec.structs import replace

from bench.reports.benchmark_result import ROUTER, RunOptions

PERCENT_BY_SAMPLE: Final = {
    "rs-eda": 15,  # cases
    "rc-ref": 25,  # acknowledgements
    "rs-sr": 20,  # statuses of vehicles
    "geo-pos": 40,  # positions of vehicles
}
MIX: Final = ",".join(f"{sample}={percent}" for sample, percent in PERCENT_BY_SAMPLE.items())
XML_WRITERS_SHARE: Final = 0.1
XML_READERS_SHARE: Final = 0.1
OLDER_VERSION_SHARE: Final = 0.1
"""The share of the senders whose messages are converted from v3 to v2."""


def with_realistic_mix(options: RunOptions) -> RunOptions:
    """Return the options with the realistic mix of messages, and the router as only forwarder.

    The mix needs conversions, which only the router makes. The options also turn TLS on, so the
    caller must provide a cluster with TLS.
    """
    return replace(
        options,
        mix=MIX,
        xml_senders=XML_WRITERS_SHARE,
        xml_share=XML_READERS_SHARE,
        converted_share=OLDER_VERSION_SHARE,
        forwarders=(ROUTER,),
        tls=True,
    )
