"""This web server enables a feature for a percentage of its users.

It reads the feature flags from a cache in memory, so it answers during an outage of the cluster, and it starts if any
one server runs. The flags are models of pydantic. If somebody stores an invalid flag, the cache keeps the last valid one.
If the cache ends, as it does after the cluster is restored from a backup, /livez fails, so that a supervisor restarts
the application.

    pip install fastapi uvicorn
    uvicorn flags:app
    curl -X PUT 127.0.0.1:8000/flags/checkout --json '{"percent": 100}'
    curl 127.0.0.1:8000/checkout/ada
"""

import zlib
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from typing import TypedDict

from fastapi import FastAPI, Request
from pydantic import BaseModel, Field

import kvraft.aio


class Flag(BaseModel):
    percent: float = Field(ge=0, le=100)


class State(TypedDict):
    db: kvraft.aio.Client
    flags: kvraft.aio.Cache[Flag]


@asynccontextmanager
async def lifespan(_: FastAPI) -> AsyncGenerator[State]:
    async with (
        kvraft.aio.connect() as db,
        db.cache(prefix="flags/", decode=Flag.model_validate_json, stale=True) as flags,
    ):
        yield {"db": db, "flags": flags}


app = FastAPI(lifespan=lifespan)


def is_enabled(flags: kvraft.aio.Cache[Flag], name: str, user: str) -> bool:
    """A user keeps a feature while its percentage rises."""
    flag = flags.get(("flags", name))
    return flag is not None and zlib.crc32(f"{name}/{user}".encode()) % 100 < flag.percent


@app.get("/checkout/{user}")
async def checkout(user: str, request: Request) -> str:
    return "new checkout" if is_enabled(request.state.flags, "checkout", user) else "old checkout"


@app.put("/flags/{name}")
async def set_flag(name: str, flag: Flag, request: Request) -> None:
    revision = await request.state.db.put(("flags", name), flag.model_dump_json())
    await request.state.flags.wait_for(revision)


@app.get("/livez")
async def livez(request: Request) -> dict[str, int | bool]:
    return {"flags": len(request.state.flags), "current": request.state.flags.is_current}
