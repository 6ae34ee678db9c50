from ..durable.large import Pieces as Pieces, fetch_pieces as fetch_pieces, pieces_in as pieces_in, unpacked as unpacked
from ..durable.types import Entry as Entry
from ..transport.http import Caller as Caller
from ..values.envelopes import opened as opened, tag_of as tag_of
from collections.abc import Mapping

async def opened_entry(caller: Caller, entry: Entry, entries: Mapping[str, Entry], fetched: Pieces) -> Entry: ...
