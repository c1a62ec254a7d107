"""Forwarders that the router is compared with: `python -m bench.rivals.<name>`.

Each uses publisher confirms and acknowledges the input last, on uvloop. None reports or marks
anything.
"""
