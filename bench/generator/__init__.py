"""The load generator: the processes that send and receive as clients do, and their control."""
