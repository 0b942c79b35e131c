"""A queue of mails, with a quota of five mails an hour for each address.

A worker claims a job by writing a key with a TTL, and all workers skip the job while that claim exists. After a failed
attempt, the claim's TTL becomes a delay that doubles each time. After three attempts, the job moves to mail/failed/.
A job's writes to kvraft are applied exactly once, because one transaction makes them and deletes the job. `handle` may
run more than once, as after a crash, so its effects must be idempotent.

    pip install pydantic
    python job_queue.py nobody ada@example.org
    python job_queue.py
"""

import random
import signal
import sys
import time
import uuid
from datetime import UTC, datetime, timedelta

from pydantic import BaseModel, ValidationError

import kvraft

MAX_ATTEMPTS = 3
CLAIM_TTL = 30


class Job(BaseModel, extra="allow"):
    to: str
    attempts: int = 0


def submit(db: kvraft.Client, job: Job) -> None:
    """Beyond the quota, this raises kvraft.OutOfBounds, and adds no job."""
    key = ("mail", "jobs", datetime.now(UTC), str(uuid.uuid4()))
    quota = kvraft.increment(("quota", job.to), max=5, ttl=timedelta(hours=1))
    db.txn(then=[quota, kvraft.put(key, job.model_dump_json())])


def handle(job: Job) -> None:
    """Your work goes here. It must take less time than CLAIM_TTL."""
    if "@" not in job.to:
        raise ValueError(f"{job.to} is no address")
    print(f"Sent to {job.to}", flush=True)


def sibling(record: kvraft.Record, kind: str) -> bytes:
    return record.key.replace(b"mail/jobs/", f"mail/{kind}/".encode(), 1)


def attempt(db: kvraft.Client, record: kvraft.Record) -> None:
    claim = sibling(record, "claims")
    is_free = [kvraft.missing(claim), kvraft.modified(record.key, "=", record.modified)]
    try:
        job = Job.model_validate_json(record.value)
    except ValidationError:
        job = None
    if job is None or job.attempts >= MAX_ATTEMPTS:
        db.txn(
            when=is_free,
            then=[kvraft.delete(record.key), kvraft.put(sibling(record, "failed"), record.value)],
        )
        return
    # Count the attempt first, because the job may crash this process.
    job.attempts += 1
    writes = [kvraft.put(record.key, job.model_dump_json()), kvraft.put(claim, "", ttl=CLAIM_TTL)]
    if not db.txn(when=is_free, then=writes):
        return
    try:
        handle(job)
    except Exception as error:
        print(f"Attempt {job.attempts} has failed: {error}", flush=True)
        db.expire(claim, 0.25 * 2**job.attempts)
        return
    # If the claim has expired, another worker may have finished the job.
    effects = [kvraft.increment(("sent", job.to)), kvraft.delete(record.key), kvraft.delete(claim)]
    db.txn(when=[kvraft.exists(record.key)], then=effects)


def work(db: kvraft.Client) -> None:
    claims = db.scan(prefix="mail/claims/", keys_only=True)
    claimed = {claim.key for claim in claims}
    oldest = db.scan(prefix="mail/jobs/", limit=len(claimed) + 20)
    if free := [record for record in oldest if sibling(record, "claims") not in claimed]:
        # If all workers chose the first job, all but one would lose the claim each time.
        attempt(db, random.choice(free))
    else:
        # Wait until the queue has changed since the first scan, as by a new job or an expired claim.
        with db.watch(prefix="mail/", after=claims.revision) as events:
            events.next_change()


signal.signal(signal.SIGTERM, lambda _number, _frame: sys.exit())

# With arguments, the program adds jobs. Without, it is a worker.
with kvraft.connect() as db:
    for address in sys.argv[1:]:
        submit(db, Job(to=address))
    while len(sys.argv) == 1:
        try:
            work(db)
        except kvraft.Error as error:
            print(error, flush=True)
            time.sleep(1)
