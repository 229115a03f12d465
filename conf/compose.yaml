# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# Redis, the daemon, and an application whose two instances take turns. At the top of the source:
#
#     docker compose -f conf/compose.yaml up
#
# Replace the service `app` with your own, and keep its volume `socket` and its `depends_on`. After a
# reboot, Docker ignores `depends_on`, so the first request can fail while the daemon is starting.
#
# With several machines, run the service `rlockd` on each, and set its RLOCKD_REDIS_URL to the one
# Redis that they share. With podman, use Compose 2 or later. With SELinux, the mounted files need
# `:z`, and the services need the same level; see rlockd-deployment(7).
services:
  redis:
    image: docker.io/library/redis:7-alpine
    restart: unless-stopped
    # Redis and the daemon restart together when the machine does, so Redis keeps its data.
    command: [redis-server, --appendonly, "yes"]
    volumes:
      - redis:/data

  rlockd:
    build: {context: .., dockerfile: conf/Containerfile}
    image: rlockd:0.9.0
    restart: unless-stopped
    environment:
      RLOCKD_REDIS_URL: redis://redis:6379
      # Every user of a container that mounts the socket can request locks.
      RLOCKD_LISTEN_MODE: "0666"
      # Longer than the 10 seconds that the application has to stop.
      RLOCKD_SESSION_DRAIN: 12s
    stop_grace_period: 15s
    volumes:
      - socket:/run/rlockd
      - journal:/var/lib/rlockd
    depends_on: [redis]

  app:
    image: docker.io/library/python:3-alpine
    command: [python3, /app/client.py, order/42]
    user: "1000"
    # The example ends when its work is done. A server needs `unless-stopped`, to survive a reboot.
    restart: on-failure
    deploy: {replicas: 2}
    volumes:
      - socket:/run/rlockd:ro
      # The example program and the library. Your own image contains both.
      - ../proto/examples/client.py:/app/client.py:ro
      - ../proto/python/rlock:/app/rlock:ro
    depends_on:
      rlockd: {condition: service_healthy}

volumes:
  redis:
  # podman gives a plain volume to the first container that mounts it, which can be `app`. This one
  # has its own permissions. All containers share one tmpfs for as long as any of them runs.
  socket:
    driver_opts: {type: tmpfs, device: tmpfs, o: "uid=10540,gid=10540,mode=2777"}
  journal:
