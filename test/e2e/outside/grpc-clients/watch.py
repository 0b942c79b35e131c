"""Prints the values of app/a. After an error it watches once more with the same client, as applications do."""
import asyncio
import sys

library, port, *login = sys.argv[1:]


def with_etcd3():
    import etcd3

    client = etcd3.client("127.0.0.1", port, **dict(zip(["user", "password"], login)))
    # Newer grpcio sends these credentials only over TLS. The token is also in the metadata.
    client.watcher._credentials = None
    for _ in range(2):
        try:
            for event in client.watch("app/a", start_revision=2)[0]:
                print(event.value, flush=True)
        except Exception as error:
            print("error:", repr(error), flush=True)


async def with_aetcd():
    import aetcd

    async with aetcd.Client("127.0.0.1", port, **dict(zip(["username", "password"], login))) as client:
        for _ in range(2):
            try:
                async for event in await client.watch(b"app/a", start_revision=2):
                    print(event.kv.value, flush=True)
            except Exception as error:
                print("error:", repr(error), flush=True)


with_etcd3() if library == "etcd3" else asyncio.run(with_aetcd())
