@app.actor
class Indexer(Actor[None]):
    def changed(self) -> None:
        self.schedule("quiet", "30s", self.index)    # replaces the timer

    def index(self) -> None:
        self.send(index_document, self.key)
        self.delete()
