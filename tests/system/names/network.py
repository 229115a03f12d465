# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Name servers for a test that runs in a network namespace of its own."""

import fcntl
import socket
import struct
import threading


def start_loopback():
    get_flags, set_flags, up = 0x8913, 0x8914, 1
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as control:
        loopback = fcntl.ioctl(control, get_flags, struct.pack("16s24x", b"lo"))
        assert not struct.unpack("16xH22x", loopback)[0] & up, "this is no new network namespace"
        fcntl.ioctl(control, set_flags, struct.pack("16sH22x", b"lo", up))


class NameServer:
    """Gives every name the IPv4 addresses in `answer`, which spaces separate, and no other records.
    If `answer` is None, the server is silent, like a machine that is down. No name below "invalid"
    exists."""

    def __init__(self, address):
        self.address = address
        self.answer = "127.0.0.1"
        self.ignored_names = []  # these get no reply either
        self.n_ignored = 0
        self._socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self._socket.bind((address, 53))
        threading.Thread(target=self._serve, daemon=True).start()

    def _serve(self):
        while True:
            query, client = self._socket.recvfrom(512)
            answer = self.answer
            if answer is None or any(encode(name) in query for name in self.ignored_names):
                self.n_ignored += 1
            else:
                self._socket.sendto(make_reply(query, answer), client)


def encode(name):
    return b"".join(bytes([len(label)]) + label.encode() for label in name.split(".")) + b"\0"


def make_reply(query, answer):
    no_error, no_such_name = 0x8180, 0x8183
    question = query[12 : query.index(0, 12) + 5]
    exists = encode("invalid") not in question
    addresses = answer.split() if exists and question.endswith(b"\0\1\0\1") else []
    head = struct.pack("!5H", no_error if exists else no_such_name, 1, len(addresses), 0, 0)
    record = struct.pack("!3HIH", 0xC00C, 1, 1, 60, 4)
    records = [record + socket.inet_aton(address) for address in addresses]
    return query[:2] + head + question + b"".join(records)
