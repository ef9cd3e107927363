"""Drives Patroni's store client. side-by-side/driver.mjs describes the protocol.

A write makes the calls of one cycle of a primary, with Patroni's default timeouts.
"""
import os
import sys
import threading
import time

from patroni.dcs.etcd3 import Etcd3
from patroni.version import __version__

IS_VERSION_3 = __version__.startswith("3.")
stores: dict[str, Etcd3] = {}


def perform(call_id: str, command: str, key: str, *endpoints: str) -> None:
    try:
        if command == "open":
            open_store(key, endpoints)
        else:
            run_cycle(key, position=int(call_id))
        say(f"{call_id} ok")
    except Exception as error:
        say(f"{call_id} error {error!r}")


def open_store(key: str, endpoints: tuple[str, ...]) -> None:
    config = dict(hosts=list(endpoints), scope=key, name="primary", ttl=30, retry_timeout=10)
    if IS_VERSION_3:
        store = Etcd3(config)
    else:
        from patroni.postgresql.mpp import get_mpp

        store = Etcd3(config, get_mpp({}))
    store.get_cluster()
    # Patroni has chosen a member at random.
    store._client.set_base_uri(f"http://{endpoints[0]}")
    assert store.attempt_to_acquire_leader(), "the leader lock was not acquired"
    while not store.get_cluster().leader:
        time.sleep(0.05)
    say(f"{key} lease {store._lease}")
    stores[key] = store


def run_cycle(key: str, position: int) -> None:
    store = stores[key]
    try:
        cluster = store.get_cluster()
        assert cluster.leader, "the leader lock is gone"
        # With a position, this would also make a put whose failure Patroni does not report.
        is_renewed = store.update_leader(cluster.leader if IS_VERSION_3 else cluster, None)
        assert is_renewed, "the leader lock was not renewed"
    except Exception as error:
        # Patroni demotes PostgreSQL after any of these failures.
        say(f"{key} lease-lost {error!r}")
        raise
    assert store.touch_member({"xlog_location": position}), "the member key was not updated"


def say(line: str) -> None:
    """Writes a line in one system call, so that the lines of threads do not mix."""
    os.write(1, f"{line}\n".encode())


for request in sys.stdin:
    threading.Thread(target=perform, args=request.split(), daemon=True).start()
