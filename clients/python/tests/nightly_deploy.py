"""Workers of the last release and of this checkout share a queue. It needs git's history, so `test-nightly` runs it."""

import subprocess

import work
from conftest import HERE, descendants, wait_until

RELEASE = "5c24d06"
SOURCES = "clients/python/src"


def test_old_and_new_workers_share_a_queue(lab, tmp_path, monkeypatch):
    archive = subprocess.check_output(["git", "archive", RELEASE, SOURCES], cwd=HERE.parents[2])
    subprocess.run(["tar", "-xC", tmp_path], input=archive, check=True)
    new = lab.worker("--concurrency=1", "--name=new", module="work")
    monkeypatch.setenv("PYTHONPATH", str(tmp_path / SOURCES))
    old = lab.worker("--concurrency=1", "--name=old", module="work")
    assert descendants(old.process.pid) == [], "the release has no child processes"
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
