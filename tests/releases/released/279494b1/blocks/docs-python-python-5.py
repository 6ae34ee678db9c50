@pydantic.model_validator(mode="before")
@classmethod
def ignore_mark(cls, data):
    return {name: item for name, item in data.items() if name != "$unset"} if isinstance(data, dict) else data
