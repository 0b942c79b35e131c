"""The client in a process that lacks descriptors or a resolver, is interrupted, becomes a daemon, or ends."""

import errno
import socket

import pytest

import kvraft


def test_a_lack_of_descriptors_leaves_the_open_connections_in_use(db, monkeypatch):
    def fail(*_, **__):
        raise OSError(errno.EMFILE, "Too many open files")

    db.put("shop/a", "1")
    pool = db._cluster.pool
    with monkeypatch.context() as patch:
        patch.setattr(socket.socket, "__init__", fail)
        # As if another call used the only connection.
        busy, db._cluster.timeout = pool._pop(), 0.2
        with pytest.raises(kvraft.Error, match="Too many open files"):
            db.get("shop/a")
        pool.keep(busy)
        db._cluster.timeout = 10
        assert db.get("shop/a") == b"1"
