"""The figures of the benchmark, their goals, and their table."""

ORDERS = "confirmed orders"
LIVE = "live data of a node, in MiB"
ORDER = "processor time of an order, in ms"
DOCUMENT = "processor time of a new document, in ms"
OVERWRITE = "processor time of an overwrite, in ms"
BACKUP = "processor time of a backup, in s"
RESTORE = "processor time of a restore, in s"
REPLACEMENT = "processor time of a node's replacement, in s"
MOVE = "processor time of resharding to twice the shards, in s"
MEMORY = "peak memory of a node in all steps, in MiB"
DISK = "peak disk use under overwrites, against the live data"
STATE = "the same, without the journal and the reserve"
WRITTEN = "bytes that a replaced node writes, against its state"
IDLE = "an idle node, in % of a core"

# The highest ratio of the large run's figure to that of the small one.
RATIO_GOALS = {ORDER: 1.5, DOCUMENT: 1.5, OVERWRITE: 1.5, BACKUP: 12, RESTORE: 12, REPLACEMENT: 12, MOVE: 12}


def report(small: dict[str, float], large: dict[str, float], memory_mib: int) -> bool:
    """Prints the table. Returns whether all goals are met; a missing figure misses its goal."""
    large_goals = {MEMORY: memory_mib, DISK: 1.5, STATE: 1.5, WRITTEN: 2, IDLE: 3}
    print("\n| | small | large | large against small | goal | |\n|---|---|---|---|---|---|")
    are_all_met = True
    for figure in [ORDERS, LIVE, *RATIO_GOALS, *large_goals]:
        ratio = large[figure] / small[figure] if figure in large and small.get(figure) else None
        goal = verdict = ""
        if figure in RATIO_GOALS:
            goal, verdict = f"ratio at most {RATIO_GOALS[figure]}", judge(ratio, RATIO_GOALS[figure])
        elif figure in large_goals:
            goal, verdict = f"large at most {large_goals[figure]}", judge(large.get(figure), large_goals[figure])
        are_all_met &= verdict != "MISSED"
        cells = [figure, number(small.get(figure)), number(large.get(figure)), number(ratio), goal, verdict]
        print(f"| {' | '.join(cells)} |", flush=True)
    return are_all_met


def judge(value: float | None, goal: float) -> str:
    return "met" if value is not None and value <= goal else "MISSED"


def number(value: float | None) -> str:
    if value is None:
        return "none"
    return f"{value:,.0f}" if value >= 100 else f"{value:.2f}"
