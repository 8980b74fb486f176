"""Finds the event handlers of a projection class.

`@handles` marks a function, but an override or another decorator can hide that mark. The decorator therefore also lists
the function in its class body. A method whose mark is hidden runs for the events that were declared under its name,
unless another method was marked for one of them: that method may call it, which would count the event twice.
"""

import inspect
from collections import Counter
from typing import Any

DECLARATIONS = "_orderwright_handlers"
"""The class attribute that lists the functions that `@handles` has marked in the class body."""
_MAY_BE_CALLED = "another handler of its events may call it; make @handles its first decorator, or rename it"


def find_handlers(cls: type) -> tuple[dict[type[Any], list[str]], dict[str, str]]:
    """Return the names of each event type's handlers, and the reason for each handler that will not run."""
    members: dict[str, object] = {}
    declared: dict[str, set[type[Any]]] = {}
    ignored: dict[str, str] = {}
    for base in reversed(cls.__mro__):
        members.update(vars(base))
        ignored = {name: reason for name, reason in ignored.items() if not _marks(vars(base).get(name))}
        functions = vars(base).get(DECLARATIONS, ())
        declared.update(
            {function.__name__: _marks(function) for function in functions if function.__name__ in vars(base)}
        )
        declared.update({name: kinds for name, value in vars(base).items() if (kinds := _wrapped_marks(value))})
        definitions = Counter(each.__name__ for each in set(map(inspect.unwrap, functions)))
        marked = {kind for value in members.values() for kind in _marks(value)}
        for name, value in members.items():
            if value is None:
                declared.pop(name, None)
            elif not _marks(value) and declared.get(name, set()) & marked:
                del declared[name]
                ignored[name] = _MAY_BE_CALLED
        for name in vars(base):
            if definitions[name] > 1:
                ignored[name] = "a later method has the same name; rename one of them"

    handlers: dict[type[Any], list[str]] = {}
    for name, value in members.items():
        if name not in declared:
            continue
        if not _marks(value) and not _can_handle(value):
            ignored[name] = "it is not a synchronous method with the parameters (self, envelope, batch)"
        else:
            for kind in declared[name]:
                handlers.setdefault(kind, []).append(name)
    return handlers, ignored


def _marks(value: object) -> set[type[Any]]:
    return set(getattr(value, "handled_events", ()))


def _wrapped_marks(value: object) -> set[type[Any]]:
    return _marks(value) or _marks(getattr(value, "__func__", None))


def _can_handle(value: object) -> bool:
    try:
        method: Any = value.__get__(object(), object) if hasattr(value, "__get__") else value
        inspect.signature(method, follow_wrapped=False).bind("envelope", "batch")
    except (AttributeError, TypeError, ValueError):
        return False
    checks = (inspect.iscoroutinefunction, inspect.isgeneratorfunction, inspect.isasyncgenfunction)
    return not any(check(method) for check in checks)
