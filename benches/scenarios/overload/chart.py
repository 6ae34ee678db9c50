"""Draws the figures over the offered load: python -m scenarios.overload.chart FIGURES.json CHART.svg"""

import json
import math
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

from peers.chart import GREEN, RED, plt, save
from scenarios.overload.figures import Answers, Goodput, Overload, share_of_best

COLORS = [GREEN, RED, "#3b6bb5", "#8a8a8a"]


def draw(overloads: list[Overload], path: Path) -> None:
    panels: dict[str, Callable[[Overload], float]] = {
        "Successes per processor second,\nagainst the best": lambda one: share_of_best(one, overloads),
        "Refused requests, %": lambda one: 100 * one.answers.share(one.answers.refused),
        "Admitted requests,\n99th percentile in seconds": lambda one: one.answers.admitted_p99_s or math.nan,
    }
    figure, all_axes = plt.subplots(1, len(panels), figsize=(10.8, 3.2))
    for axes, (title, value) in zip(all_axes, panels.items(), strict=True):
        for load, color in zip(dict.fromkeys(one.load for one in overloads), COLORS, strict=False):
            points = [(offered(one), value(one)) for one in overloads if one.load == load]
            axes.plot(*zip(*sorted(points), strict=True), color=color, marker="o", markersize=4, label=load)
        axes.set_title(title, fontsize=10)
        axes.set_xlabel("offered load, times the capacity", fontsize=9)
        axes.set_xlim(left=0)
        axes.set_ylim(0, max(1.05, axes.get_ylim()[1]))
        axes.spines[["top", "right"]].set_visible(False)
    all_axes[0].legend(fontsize=8, frameon=False, loc="lower left")
    save(figure, path)


def offered(overload: Overload) -> float:
    return float(overload.offered_per_second / overload.capacity.per_second)


def parse(stored: dict[str, Any]) -> Overload:
    goodputs = {name: Goodput(**stored[name]) for name in ("capacity", "goodput")}
    return Overload(**stored | goodputs | {"answers": Answers(**stored["answers"])})


if __name__ == "__main__":
    draw([parse(one) for one in json.loads(Path(sys.argv[1]).read_text())], Path(sys.argv[2]))
