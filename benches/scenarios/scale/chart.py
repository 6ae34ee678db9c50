"""Draws a panel for each main figure: python -m scenarios.scale.chart FIGURES.json CHART.svg"""

import sys
from dataclasses import astuple
from pathlib import Path

from peers.chart import GREEN, RED, plt, save
from scenarios.scale import figures
from scenarios.scale.figures import COLUMNS, Figures

PANELS = {
    "order_cpu_ms": "Processor time per order, all nodes",
    "order_entries": "Log entries per order",
    "busiest_ratio": "Busiest node, against an even share",
    "idle_cores": "All nodes idle, of one core",
    "forming_s": "Time to form the cluster",
    "failover_s": "Time to fail over",
}
PANELS_PER_LINE = 3
COLORS = [GREEN, RED, "#3b6bb5", "#8a8a8a"]


def draw(rows: list[Figures], path: Path) -> None:
    shapes = sorted({row.shape for row in rows}, key=astuple)
    builds = list(dict.fromkeys(row.binary for row in rows))
    names = [name for name in PANELS if any(name in row.values for row in rows)]
    formats = {name: form for name, _, form in COLUMNS}
    lines, columns = -(-len(names) // PANELS_PER_LINE), min(len(names), PANELS_PER_LINE)
    figure = plt.figure(figsize=(columns * max(3.6, 0.55 * len(shapes) * len(builds)), lines * 2.9))
    width = 0.8 / len(builds)
    for number, name in enumerate(names):
        axes = figure.add_subplot(lines, columns, number + 1)
        for at, build in enumerate(builds):
            own = [row for row in rows if row.binary == build and name in row.values]
            places = [shapes.index(row.shape) + (at - (len(builds) - 1) / 2) * width for row in own]
            values = [row.values[name] for row in own]
            bars = axes.bar(places, values, width, color=COLORS[at % len(COLORS)], label=build)
            axes.bar_label(bars, [formats[name].format(value) for value in values], padding=2, fontsize=8)
        axes.set_title(PANELS[name], fontsize=10)
        axes.set_xticks(range(len(shapes)), [f"{s.nodes}\n{s.shards}\n{s.connections}" for s in shapes], fontsize=8)
        axes.set_xlabel("nodes, shards, connections", fontsize=8)
        axes.set_yticks([])
        axes.margins(y=0.15 if len(builds) == 1 else 0.2 * len(builds))  # room for labels, and for the legend
        axes.spines[["top", "left", "right"]].set_visible(False)
        if number == 0 and len(builds) > 1:
            axes.legend(fontsize=8, frameon=False, loc="upper left")
    save(figure, path)


if __name__ == "__main__":
    draw(figures.medians(figures.read(Path(sys.argv[1]))), Path(sys.argv[2]))
