"""The command line `hubex`, with one module or folder for each command."""

from router import process as process  # before all other imports: see there
