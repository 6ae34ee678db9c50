async def draft(prompt: str) -> None:            # a step
    async for token in model(prompt):
        current_step().emit(token)
