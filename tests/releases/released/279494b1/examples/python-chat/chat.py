"""A workflow that drafts an answer, waits for a person's approval, and then sends the answer."""

import asyncio
from collections.abc import AsyncIterator

from quorate_client import Quorate, Workflow, current_step

PARAGRAPHS = 12
WORD_SECONDS = 0.03

app = Quorate()


async def model(prompt: str) -> AsyncIterator[str]:
    """Stands for a language model. Put the call of a real one here."""
    for number in range(1, PARAGRAPHS + 1):
        for word in f"Point {number} about {prompt} deserves a sentence of its own.".split():
            await asyncio.sleep(WORD_SECONDS)
            yield f"{word} "


async def draft(prompt: str) -> str:
    words = []
    async for word in model(prompt):
        current_step().emit(word)
        words.append(word)
    return "".join(words)


async def send(text: str, approver: str) -> None:
    # A real mail service gets `current_step().idempotency_key`, because a crash can repeat a step.
    current_step().emit(f"Sent {len(text.split())} words, approved by {approver}.")


@app.workflow(deadline="7d")
async def answer(ctx: Workflow, prompt: str) -> str:
    text = await ctx.step(draft, prompt)
    ctx.progress("waiting for approval")
    while not (question := await ctx.question("approve")).data.get("by"):
        await question.reject("An approval needs a name.")
    await question.reply("approved")
    ctx.progress("sending")
    await ctx.step(send, text, question.data["by"])
    return text
