"""The check: the bank has paid each accepted invoice, and none twice."""

import collections
import sys

from payouts import database

with database() as records:
    accepted = [invoice for (invoice,) in records.execute("SELECT invoice FROM accepted")]
    paid = collections.Counter(invoice for (invoice,) in records.execute("SELECT invoice FROM transfers"))

if unpaid := [invoice for invoice in accepted if invoice not in paid]:
    sys.exit(f"never paid: {', '.join(unpaid)}")
if repeated := [invoice for invoice, times in paid.items() if times > 1]:
    sys.exit(f"paid more than once: {', '.join(repeated)}")
print(f"each of {len(accepted)} invoices was paid once")
