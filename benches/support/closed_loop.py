"""The load of `quorate bench`: each client sends its next request after an answer."""

import json
import subprocess
from pathlib import Path
from typing import Any


def bench(
    binary: str | Path, url: str, clients: int, seconds: int, warmup: int = 0, workload: str = "checkout", rate: int = 0
) -> Any:
    """Returns the report. Raises if a request failed. With a `rate`, so many requests are due each second."""
    command = [str(binary), "bench", "--url", url, "--workload", workload, "--concurrency", str(clients)]
    command += ["--duration", f"{seconds}s", "--warmup", f"{warmup}s", "--json", "-"]
    if rate:
        command += ["--rate", str(rate)]
    done = subprocess.run(command, check=False, capture_output=True, text=True)
    if done.returncode != 0:
        raise RuntimeError(f"{url}, {workload}: the load failed:\n{done.stderr[-2000:]}")
    report = json.loads(done.stdout[done.stdout.index("{") :])
    if report["failed"] or report["unanswered"]:
        raise RuntimeError(f"{url}, {workload}: requests failed: {report['errors']}")
    return report
