"""Workers of the last release and of this checkout share a queue. It needs git's history, so `test-nightly` runs it."""

import work
from conftest import wait_until
from releases import LAST, sources_of


def test_old_and_new_workers_share_a_queue(lab, tmp_path_factory, monkeypatch):
    new = lab.worker("--concurrency=1", "--name=new", module="work")
    monkeypatch.setenv("PYTHONPATH", sources_of(LAST, tmp_path_factory))
    old = lab.worker("--concurrency=1", "--name=old", module="work")
    sent = []

    def both_have_worked():
        results = [lab.send(work.join, "a", str(number)) for number in range(10)]
        assert [result.wait(timeout=30) for result in results] == [f"a {number}" for number in range(10)]
        sent.extend(results)
        return {lab.info(result)["last_attempt"]["worker"] for result in sent} == {"old", "new"}

    wait_until(both_have_worked, "each worker has run a task")
    sent += [lab.send(work.add, number, 1) for number in range(50)]
    assert old.stop() == 0
    lab.assert_first_attempts_succeed(sent)
    assert new.stop() == 0
