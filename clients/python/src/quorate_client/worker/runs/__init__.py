"""Executes workflows and actors.

```text
supervisor:  lease ──▶ extend … ──▶ retry or release, if the child has not ended the lease     (protocol)
child:             Executor ──▶ Execution or Turn ──▶ commit 1, 2, … ──▶ park or end           (commits)
```

To the rest of the worker, one lease of a run is one task. Its payload is the run as the cluster has sent it.
"""
