# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""A private sshd on the loopback interface, which admits the test's user with a key of its own."""

import os
import pwd
import socket
import subprocess
from pathlib import Path

from stage import skip_for_lack_of, wait_until

SERVER_CONFIG = """\
ListenAddress 127.0.0.1:{port}
HostKey {directory}/key
AuthorizedKeysFile {directory}/key.pub
AuthenticationMethods publickey
StrictModes no
PermitTTY no
PermitUserRC no
PidFile none
SetEnv HOME={directory}
"""

# Every host name leads to this server.
CLIENT_CONFIG = """\
HostName 127.0.0.1
Port {port}
IdentityFile {directory}/key
IdentitiesOnly yes
UserKnownHostsFile {directory}/known_hosts
BatchMode yes
"""


def can_log_in() -> bool:
    """Only root's sshd can see that an account is locked."""
    user = pwd.getpwuid(os.getuid())
    is_locked = user.pw_uid == 0 and "\nroot:!" in "\n" + Path("/etc/shadow").read_text()
    return not is_locked and not user.pw_shell.endswith(("/nologin", "/false"))


class Sshd:
    def __init__(self, directory: Path) -> None:
        if not can_log_in():
            skip_for_lack_of("an account that has a login shell and is not locked")
        if os.getuid() == 0:
            Path("/run/sshd").mkdir(0o755, exist_ok=True)  # its service would create this
        directory.mkdir()
        self._directory = directory
        self._log = directory / "log"
        subprocess.run(
            ["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", directory / "key"], check=True
        )
        (directory / "known_hosts").write_text("* " + (directory / "key.pub").read_text())

        # Linux gives a bound port to nobody else, but lets sshd listen on it.
        with socket.socket() as reservation:
            reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            reservation.bind(("127.0.0.1", 0))
            port = reservation.getsockname()[1]
            self._start(SERVER_CONFIG.format(port=port, directory=directory))
        self.client_config = CLIENT_CONFIG.format(port=port, directory=directory)

    def _start(self, config: str) -> None:
        (self._directory / "config").write_text(config)
        with self._log.open("w") as log:
            self.process = subprocess.Popen(
                ["/usr/sbin/sshd", "-D", "-e", "-f", self._directory / "config"],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )
        wait_until(lambda: "Server listening" in self.log() or self.process.poll() is not None)
        assert self.process.poll() is None, self.log()

    def log(self) -> str:
        return self._log.read_text()
