from quorate_client import Actor, ChildEnd

@app.actor
class Exports(Actor[list[str]]):
    def initial(self) -> list[str]:
        return []

    def add(self, report: str) -> None:
        self.state.append(report)
        if len(self.state) == 1:
            self.send(export, report, notify=self.done)

    def done(self, end: ChildEnd) -> None:
        self.state.pop(0)
        if self.state:
            self.send(export, self.state[0], notify=self.done)
