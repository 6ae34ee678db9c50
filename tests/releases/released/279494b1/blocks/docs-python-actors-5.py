@app.actor
class Digest(Actor[list[str]]):
    def initial(self) -> list[str]:
        return []

    def add(self, event: str) -> None:
        self.state.append(event)
        if len(self.state) == 1:
            self.schedule("flush", "1m", self.flush)
        if len(self.state) == 100:
            self.flush()

    def flush(self) -> None:
        if self.state:                               # a timer's message may arrive after the batch was sent
            self.send(send_digest, self.key, self.state)
        self.delete()
