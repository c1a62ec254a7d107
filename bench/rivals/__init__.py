"""Forwarders that the router is compared with: `python -m bench.rivals.<name>`.

Each runs on uvloop, uses publisher confirms and acknowledges the input last. None sends error
reports or sets the duplicate flag.
"""
