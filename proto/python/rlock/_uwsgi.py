# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""What the package has to know about uWSGI, which forks without telling the interpreter.

If another thread holds the interpreter's lock at such a fork, or only waits for it, the child
inherits that state without the thread, and hangs when it runs Python code or exits. The child
cannot repair that. So in the process that forks, no thread of ours may outlast a call.

That process therefore reconnects only during a call. If it keeps a lock and the daemon has
restarted since its last call, a reload of uWSGI leaves the key locked until uWSGI stops.
"""

import sys
from typing import Any


def _server() -> Any:
    """Returns the module that uWSGI gives its applications, or None in any other program."""
    module = sys.modules.get("uwsgi")
    return module if hasattr(module, "worker_id") else None


def will_fork() -> bool:
    """Whether this is the process in which uWSGI loads the application for its workers."""
    server = _server()
    return server is not None and server.worker_id() == 0 and server.mule_id() == 0


def stops_threads() -> bool:
    """Whether this is a worker in which no thread runs between two requests."""
    server = _server()
    return server is not None and server.worker_id() != 0 and not server.has_threads
