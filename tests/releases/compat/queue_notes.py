#!/usr/bin/env python3
"""Checks that a build reads the notes of a queue, which `queue_notes` of make.py has stored.

    queue_notes.py BINARY FIXTURE_FOLDER

The notes expire within minutes or hours, so the nodes run with their clock set back to the time of the recording.
"""

import json
import os
import sys
import tempfile
import time
from pathlib import Path

from check import FEED_VALID_SECONDS, call, cluster, moved_clock, unpack

QUEUE = "/v1/queues/narrow"
SLOW_RATE = {"rate_per_second": 0.002}
# The nodes have gone on writing after the feed was recorded.
SECONDS_AFTER_RECORDING = 60


def leased_with(settings, wait="1s"):
    assert call("PUT", QUEUE, settings)["status"] == 200
    return call("POST", QUEUE + "/lease", {"wait": wait})["body"]["tasks"]


def main():
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    binary, fixture = os.path.abspath(sys.argv[1]), Path(sys.argv[2]).resolve()
    expected = json.loads((fixture / "expected.json").read_text())
    recorded_at = expected["feed"]["valid_until"] - FEED_VALID_SECONDS
    clock = moved_clock(recorded_at + SECONDS_AFTER_RECORDING - int(time.time()))
    with tempfile.TemporaryDirectory() as folder:
        unpack(fixture, folder)
        with cluster(binary, folder, expected["settings"] | clock):
            task = call("POST", "/v1/tasks", {"queue": "narrow", "payload": 2}, {"idempotency-key": "next"})
            assert task["status"] == 201, task
            assert not leased_with({"concurrency": 2} | SLOW_RATE), "the queue has forgotten its last lease"
            assert not leased_with({"concurrency": 1}), "the queue has forgotten the attempt of its cancelled task"
            leased = leased_with({"concurrency": 2}, wait="20s")
            assert [one["id"] for one in leased] == [task["body"]["id"]], "the queue does not lease the task, although its limits allow it"
    print(f"holds: the notes of a queue in {fixture.name}")


if __name__ == "__main__":
    main()
