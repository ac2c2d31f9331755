"""Runs a command at a distance from the test hosts: delay.py ROUND-TRIP-MS COMMAND...

Start it with `tests/machines/hosts lan`. The command gets its own network namespace, and this
process forwards its frames to the hosts' bridge and back. That needs no netem in the kernel.
"""

import ctypes
import fcntl
import os
import select
import struct
import subprocess
import sys
import time
from collections import deque

CLONE_NEWNET = 0x40000000
TUNSETIFF = 0x400454CA
IFF_TAP_NO_PI = 0x1002


def open_tap(*ip_commands: str) -> int:
    tap = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(tap, TUNSETIFF, struct.pack("16sH22x", b"delayed", IFF_TAP_NO_PI))
    for command in (*ip_commands, "link set delayed up"):
        subprocess.run(["ip", *command.split()], check=True)
    return tap


def main() -> int:
    one_way = float(sys.argv[1]) / 2000
    near = open_tap("link set delayed master bridge")
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "cannot create a network namespace")
    far = open_tap("link set lo up", "address add 10.77.0.2/24 dev delayed")
    command = subprocess.Popen(sys.argv[2:])
    in_flight: deque[tuple[float, int, bytes]] = deque()
    while (status := command.poll()) is None:
        wait = in_flight[0][0] - time.monotonic() if in_flight else 0.1
        for tap in select.select([near, far], [], [], max(wait, 0))[0]:
            other = far if tap == near else near
            in_flight.append((time.monotonic() + one_way, other, os.read(tap, 65536)))
        while in_flight and in_flight[0][0] <= time.monotonic():
            _, tap, frame = in_flight.popleft()
            os.write(tap, frame)
    return status


sys.exit(main())
