"""Wrap a custom adapter, so that every call of a method goes through `call_user_code` and has its result checked."""

from functools import partial, wraps
from inspect import getattr_static, isroutine
from typing import Any

from orderwright.application.support.user_calls.calls import call_user_code
from orderwright.domain.errors import OrderwrightError
from orderwright.domain.outside_results import check_result, result_type


class AdapterProxy:
    """Has the adapter's attributes and signatures, from which callers learn what the adapter supports."""

    def __init__(self, adapter: object) -> None:
        self.__wrapped__ = adapter
        # Since Python 3.12, `isinstance` with a protocol ignores `__getattr__`. Properties must not run here.
        for name in dir(adapter):
            if not name.startswith("_") and callable(getattr_static(adapter, name, None)):
                setattr(self, name, getattr(self, name))

    def __getattr__(self, name: str) -> Any:  # noqa: ANN401 - any attribute
        attribute = getattr(self.__wrapped__, name)
        if not (isroutine(attribute) or isinstance(attribute, partial)):
            return attribute
        label = f"{type(self.__wrapped__).__name__}.{name}"
        declared = result_type(name)

        @wraps(attribute)
        def call(*arguments: object, **keywords: object) -> object:
            result = call_user_code(partial(attribute, *arguments, **keywords), name=label, expected=OrderwrightError)
            if declared is not None:
                check_result(result, declared, method=label)
            return result

        return call
