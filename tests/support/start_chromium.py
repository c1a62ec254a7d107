#!/usr/bin/python3 -I
"""Starts Chromium so that it cannot see the machine's network interfaces change.

When any interface gains or loses an address, Chromium fails its waiting requests with
ERR_NETWORK_CHANGED, even those to loopback. The tests of clusters create and remove bridges while
pages load. Chromium has no option against this, so it is denied the socket that reports changes.

Debian's own Python runs this file, because the module `seccomp` is a package of Debian.
"""

import errno
import os
import socket
import sys

import seccomp

PROGRAM = "chromium-headless-shell"
"""The whole browser also draws its own toolbars, which triples the cost of opening a window."""

if __name__ == "__main__":
    family = seccomp.Arg(0, seccomp.EQ, socket.AF_NETLINK)
    protocol = seccomp.Arg(2, seccomp.EQ, socket.NETLINK_ROUTE)
    system_calls = seccomp.SyscallFilter(seccomp.ALLOW)
    system_calls.add_rule(seccomp.ERRNO(errno.EAFNOSUPPORT), "socket", family, protocol)
    system_calls.load()
    os.execvp(PROGRAM, [PROGRAM, *sys.argv[1:]])
