"""Renders the chart in argv[1] with the values (JSON) on standard input, by Helm's own library.

Prints the manifests, or with --notes the text that `helm install` shows.
"""
import json
import sys

import helm_python as helm

with helm.Chart.load(sys.argv[1]) as chart:
    texts = chart.render(json.load(sys.stdin), name="w", namespace="limits")
wants_notes = "--notes" in sys.argv[2:]
print("\n---\n".join(text for name, text in texts.items() if name.endswith("NOTES.txt") == wants_notes))
