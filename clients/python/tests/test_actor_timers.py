"""A timer that is removed or replaced does not fire, even if it was already due."""

import pytest

from quorate_client import Actor, NotFoundError, Quorate


@pytest.fixture
def app():
    """Nothing listens at its address."""
    return Quorate("http://127.0.0.1:1", timeout=10)


async def test_a_message_withdraws_a_timer_that_waits_behind_it(quorate_test, app):
    @app.actor
    class Offer(Actor[list[str]]):
        def initial(self):
            return []

        def open(self):
            self.schedule("end", "1h", self.note, "expired")

        def accept(self):
            self.unschedule("end")

        def extend(self):
            self.schedule("end", "5h", self.note, "expired later")

        def forget(self):
            self.delete()

        def ignore(self):
            self.unschedule("other")

        def note(self, text):
            self.state.append(text)

    methods = (Offer.accept, Offer.extend, Offer.forget, Offer.ignore)
    accepted, extended, forgotten, ignored = offers = [Offer.ref(method.__name__) for method in methods]
    async with quorate_test(app) as env:
        for offer in offers:
            await offer.call(Offer.open)
        await app.queues.configure("Offer", paused=True)
        for offer, method in zip(offers, methods, strict=True):
            await offer.send(method)
        await app.caller.write(dict, "POST", "/admin/v1/test/clock", {"advance": "2h"})
        assert [(await offer.info())["waiting"] for offer in offers] == [2] * 4
        await accepted.send(Offer.note, "shipped")
        await app.queues.configure("Offer", paused=False)
        await env.advance("6h")
        states = [await offer.state() for offer in (accepted, extended, ignored)]
        assert states == [["shipped"], ["expired later"], ["expired"]]
        with pytest.raises(NotFoundError):
            await forgotten.state()
