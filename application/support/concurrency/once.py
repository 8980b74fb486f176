"""Lazy, thread-safe construction of objects that callers share."""

from collections.abc import Callable
from functools import wraps
from threading import RLock
from typing import Concatenate, ParamSpec, TypeVar, cast

Owner = TypeVar("Owner")
P = ParamSpec("P")
T = TypeVar("T")


def once(build: Callable[Concatenate[Owner, P], T]) -> Callable[Concatenate[Owner, P], T]:
    """Cache a method's result on its instance, for each combination of arguments. A failure is not cached.

    Concurrent first calls share one result. Each method of an instance has its own lock, so a slow connection delays
    only the callers that need it.
    """

    @wraps(build)
    def get(owner: Owner, /, *args: P.args, **kwargs: P.kwargs) -> T:
        built = vars(owner).setdefault("_once_results", {})
        key = (build, args, *kwargs.items())
        if key not in built:
            with vars(owner).setdefault("_once_locks", {}).setdefault(build, RLock()):
                if key not in built:
                    built[key] = build(owner, *args, **kwargs)
        return cast("T", built[key])

    return get
