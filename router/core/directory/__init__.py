"""What the directory is: clients, vhosts, routes, the sharing policy and their versions. Pure.

`router.directory` reads, checks and writes these values.
"""
