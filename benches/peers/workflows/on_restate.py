"""The workflow on Restate: on_restate.py NAME PORT"""

import sys

import restate
import uvloop

three = restate.Workflow(sys.argv[1])


async def add_one(number: int) -> int:
    return number + 1


@three.main()
async def run(ctx: restate.WorkflowContext, number: int) -> int:
    for _ in range(3):
        number = await ctx.run_typed("add_one", add_one, number=number)
    return number


uvloop.run(restate.serve(restate.app([three]), host="127.0.0.1", port=int(sys.argv[2])))
