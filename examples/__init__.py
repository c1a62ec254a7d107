"""Whole clients for vendors to copy, and all sample messages: see README.md."""

from pathlib import Path
from typing import Final

MESSAGES: Final = Path(__file__).parent / "messages"
