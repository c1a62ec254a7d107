"""Secrets for a configuration, which takes them only from files."""

from pathlib import Path
from tempfile import NamedTemporaryFile


def secret_file(folder: Path, secret: str) -> str:
    """Write a secret into a new file of the folder, and return its path."""
    with NamedTemporaryFile("w", dir=folder, delete=False) as file:
        file.write(secret)
    return file.name
