import asyncio
import inspect


class Blocking:
    """Gives an object of kvraft.aio the synchronous interface, so that one test covers both forms."""

    def __init__(self, target, loop):
        self._target, self._loop = target, loop

    def _run(self, function, *given, **named):
        def bare(value):
            return value._target if isinstance(value, Blocking) else value

        async def call():
            result = function(*map(bare, given), **{name: bare(value) for name, value in named.items()})
            return await result if inspect.isawaitable(result) else result

        result = asyncio.run_coroutine_threadsafe(call(), self._loop).result()
        is_async = hasattr(result, "__aenter__") or hasattr(result, "__anext__")
        return Blocking(result, self._loop) if is_async else result

    def __getattr__(self, name):
        found = getattr(self._target, name)
        return (lambda *given, **named: self._run(found, *given, **named)) if callable(found) else found

    def __enter__(self):
        return self.__aenter__()

    def __exit__(self, *error):
        return self.__aexit__(*error)

    def __iter__(self):
        return self

    def __next__(self):
        try:
            return self.__anext__()
        except StopAsyncIteration:
            raise StopIteration from None
