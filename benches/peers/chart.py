"""Draws the ratios: chart.py BARS.json CHART.svg"""

import json
import sys

import matplotlib

matplotlib.use("svg")
import matplotlib.pyplot as plt

GREEN, RED = "#2a7f62", "#b5523b"


def save(figure, path) -> None:
    """Writes the format that the path's ending names. The same figure gives the same SVG, with its text as text."""
    figure.tight_layout()
    with plt.rc_context({"svg.fonttype": "none", "svg.hashsalt": "quorate"}):
        figure.savefig(path, metadata={"Date": None})


def main() -> None:
    bars = json.load(open(sys.argv[1]))
    labels, ratios = [bar["label"] for bar in bars], [bar["ratio"] for bar in bars]
    figure, axes = plt.subplots(figsize=(9, 0.4 * len(bars) + 1.2))
    drawn = axes.barh(labels, ratios, color=[GREEN if ratio >= 1 else RED for ratio in ratios])
    axes.bar_label(drawn, fmt="%.1f", padding=3)
    axes.axvline(1, color="black", linewidth=1)
    axes.set(xscale="log", xlabel="Quorate's rate divided by the other system's")
    axes.invert_yaxis()
    save(figure, sys.argv[2])


if __name__ == "__main__":
    main()
