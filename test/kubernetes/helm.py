"""Calls a Helm SDK method. Arguments: kubeconfig, method, release, and the method's arguments as JSON."""
import json
import sys

import helm_python as helm

config, method, release, arguments = sys.argv[1:]
positional, named = json.loads(arguments)
client = helm.Config(kubeconfig_path=config, namespace="default")
if positional:
    chart, values = positional
    getattr(client, method)(chart, release, values, **named)
else:
    getattr(client, method)(release, **named)
