"""The command line `hubex`, with one module or folder for each command."""
