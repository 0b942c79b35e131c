"""Several instances of this application can run at once. They elect a leader, and only the leader does the work.

A leader that loses its connection to the cluster stops working, and campaigns again. Because each write has
`while_held`, the cluster refuses the writes of a former leader, even if that leader's process was paused. When the leader
writes to another system, send the fencing token with each write.

    python election.py
"""

import signal
import socket
import sys
import time

import kvraft


def lead(db: kvraft.Client, leadership: kvraft.Leadership) -> None:
    print(f"Leading with the fencing token {leadership.fence}", flush=True)
    while not leadership.wait_lost(timeout=1):
        db.increment("ticks", while_held=leadership)


# The exception leaves the with statements, so the next leader need not wait for the TTL.
signal.signal(signal.SIGTERM, lambda _number, _frame: sys.exit())

with kvraft.connect() as db:
    while True:
        try:
            with db.elect("locks/scheduler", socket.gethostname()) as leadership:
                lead(db, leadership)
        except kvraft.Error as error:
            print(f"Not leading: {error}", flush=True)
            time.sleep(1)
