"""The load: sends invoices until SIGTERM ends it, and records those that the cluster has accepted."""

import itertools
import time

from payouts import database, pay

with database() as records:
    records.execute("DELETE FROM transfers")
    records.execute("DELETE FROM accepted")
    for number in itertools.count(1):
        invoice = f"inv_{number}"
        pay.delay(invoice)
        records.execute("INSERT INTO accepted VALUES (?)", (invoice,))
        time.sleep(0.1)
