"""The parts that workflows and actors share. `worker.runs` executes them.

Both are *runs* in the cluster: tasks that can be parked, and that have an inbox. A workflow remembers a journal, over
which its function is replayed. An actor remembers one state.
"""
