question = await ctx.question("approve", timeout="2d")
if question.data["by"] == "ada":
    await question.reply({"ok": True})
else:
    await question.reject("only ada may approve")
