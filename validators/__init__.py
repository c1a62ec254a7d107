"""Validates messages against a model pack (a set of schemas), and explains each error found.

A validation error is called a fault here. `packs.py` says which engine decides what.
"""

from validators.accept import KnownWhole
from validators.dates import is_date_time, parse_date_time
from validators.faults import LEFT_OUT, ContentFaults, Fault
from validators.loading import PackError, load_pack
from validators.nomenclatures import RULE as NOMENCLATURE_RULE
from validators.nomenclatures import field_of
from validators.packs import Pack, Verdict
from validators.reading import CROWDED, is_crowded_json
from validators.sentences import Lang, error_cause, sentence
from validators.xml import Unwritable, XmlReading

__all__ = [
    "CROWDED",
    "LEFT_OUT",
    "NOMENCLATURE_RULE",
    "ContentFaults",
    "Fault",
    "KnownWhole",
    "Lang",
    "Pack",
    "PackError",
    "Unwritable",
    "Verdict",
    "XmlReading",
    "error_cause",
    "field_of",
    "is_crowded_json",
    "is_date_time",
    "load_pack",
    "parse_date_time",
    "sentence",
]
