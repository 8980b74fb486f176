"""`OpenEnum[Literal[...]]`, the annotation of a response field to which a later release may add values.

Type checkers and the OpenAPI document see the known values. At run time the field is a `str`, so that a client can
read the responses of a newer server.
"""

from typing import TYPE_CHECKING, Annotated, TypeAlias, TypeVar, get_args

from msgspec import Meta

T = TypeVar("T")

if TYPE_CHECKING:
    OpenEnum: TypeAlias = Annotated[T, "open"]
else:

    class OpenEnum:
        def __class_getitem__(cls, values: object) -> object:
            return Annotated[str, Meta(extra_json_schema={"enum": list(get_args(values))})]
