"""Indexes and queries on documents."""

from datetime import datetime, timedelta, timezone
from decimal import Decimal

import pytest

from quorate_client import ConflictError, InvalidRequestError, Prefix


def ids(page):
    return [entry["id"] for entry in page["data"]]


async def test_first_query_declares_the_indexes_and_pages_follow_cursors(app):
    bills = app.collection("bills", indexes=[["status", "total"], "to.city"])
    for total in range(5):
        await bills.put(f"b{total}", {"status": "open" if total else "paid", "total": total, "to": {"city": "A&B"}})
    page = await bills.find(status="open", order="-total", limit=2)
    assert (ids(page), page["has_more"]) == (["b4", "b3"], True)
    await bills.delete("b3")
    assert ids(await bills.find(status="open", order="-total", starting_after=page["data"][-1]["cursor"])) == [
        "b2",
        "b1",
    ]
    assert ids(await bills.find(status="open", order="total", gt=1, lte=Decimal("2.0"))) == ["b2"]
    assert (await bills.find_one({"to.city": "A&B"}))["document"]["status"] == "paid"
    assert await bills.find_one(status="void") is None
    with pytest.raises(InvalidRequestError, match=r'no-index.*\["total"\]; add it to `indexes=`'):
        await bills.find(total=1)


def test_values_keep_their_types(app):
    things = app.sync.collection("things", indexes=[["value"]])
    values = {"number": 1, "text": "1", "true": True, "null": None, "word": "null", "time": "2026-01-01T00:00:00Z"}
    for name, value in values.items():
        things.put(name, {"value": value})
    assert {name: ids(things.find(value=value)) for name, value in values.items()} == {name: [name] for name in values}
    assert ids(things.find(gte=datetime(2026, 1, 1, 2, tzinfo=timezone(timedelta(hours=2))))) == ["time"]
    with pytest.raises(ValueError, match="time zone"):
        things.find(gte=datetime.fromisoformat("2026-01-01"))


def test_bound_is_never_applied_to_a_field_that_was_not_named(app):
    sales = app.sync.collection("sales", indexes=[["customer"], ["status", "total"]])
    sales.put("a", {"customer": 2000, "status": "open", "total": 5})
    for query in (lambda: sales.find(gte=1000), lambda: sales.count(status="open", gte=1000)):
        with pytest.raises(TypeError, match="must name the field"):
            query()
    sales.declare()
    by_total = app.sync.collection("sales", indexes=[["status", "total"]])
    assert ids(by_total.find(status="open", lt=1000)) == ["a"]
    with pytest.raises(InvalidRequestError, match=r'no-index.*\["total"\]'):
        by_total.find(gte=1000)


def test_queries_use_the_id_and_the_times_of_an_entry(app):
    notes = app.sync.collection("dated", indexes=["id", "created_at", ".id"])
    notes.put_many({"7": {}, "10": {}})
    assert ids(notes.find(order="-id")) == ["7", "10"]
    assert notes.count(order="created_at", gte=datetime(2020, 1, 1, tzinfo=timezone.utc)) == 2
    notes.put("8", {"id": 1})
    with pytest.raises(InvalidRequestError, match="ambiguous"):
        notes.find(id="7")
    assert ids(notes.find({".id": "7"})) == ["7"]


def test_declaration_keeps_the_indexes_of_other_programs_unless_it_drops_them(app):
    def declared(*indexes, **options):
        return [
            index["fields"] for index in app.sync.collection("shared", indexes=indexes).declare(**options)["indexes"]
        ]

    assert declared("a") == [["a"]]
    assert declared("b") == [["a"], ["b"]]
    assert declared("b", drop_others=True) == [["b"]]


def test_lists_prefixes_text_bounds_fields_and_counts(app):
    people = app.sync.collection("people", indexes=[["status", "name"], ["name"], ["prefix"]])
    named = {"Ada": "open", "Adam & Eve": "paid", "Adele": "void", "true": "open", "10": "paid"}
    people.put_many({f"p{at}": {"name": name, "status": named[name], "prefix": at} for at, name in enumerate(named)})
    assert ids(people.find(status=["open", "paid"], name=Prefix("Ad"), order="-name")) == ["p1", "p0"]
    assert ids(people.find(order="name", gt="Adam & Eve", lte="true")) == ["p2", "p3"]
    assert ids(people.find(order="name", lte="10")) == ids(people.find(order="name", lte='"10"')) == ["p4"]
    assert people.only("name").find_one(prefix=2)["document"] == {"name": "Adele"}
    assert (people.count(), people.count(status={"open", "void"}), people.count(name=Prefix("Ada"))) == (5, 3, 2)
    with pytest.raises(TypeError, match="prefix of `name`"):
        people.find(name=Prefix("Ad"), order="status")


async def test_json_patch_changes_one_element_or_nothing(app):
    carts = app.collection("patched")
    await carts.put("ada", {"lines": [1, 2]})
    operations = [{"op": "test", "path": "/lines/1", "value": 2}, {"op": "replace", "path": "/lines/1", "value": 3}]
    assert await carts.json_patch("ada", operations) == {"lines": [1, 3]}
    with pytest.raises(ConflictError, match="test has failed"):
        await carts.json_patch("ada", operations)


def test_put_many_splits_more_bytes_than_one_request_takes(app):
    app.sync.documents.put_many("large", {str(number): "x" * 200_000 for number in range(7)})
    assert app.sync.collection("large").count() == 7


def test_a_bound_of_type_str_is_a_text(app):
    parts = app.sync.collection("parts", indexes=[["code"]])
    codes = ['"big" bolt', "-5", "007", "1e3", 5, 1000]
    parts.put_many({f"p{at}": {"code": code} for at, code in enumerate(codes)})
    assert ids(parts.find(order="code", gte='"big" bolt', lt="007")) == ["p0", "p1"]
    assert ids(parts.find(order="code", gt="-5", lte="1e3")) == ["p2", "p3"]
    assert ids(parts.find(order="code", gte=5)) == ["p4", "p5"]


def test_each_write_takes_the_values_of_a_query(app):
    loans = app.sync.collection("loans", indexes=[["rates.amount"], ["rates.due"]])
    amount, due = Decimal("12345678901234567890.01"), datetime(2030, 1, 1, tzinfo=timezone(timedelta(hours=2)))
    document = {"rates": ({"amount": amount, "due": due, "paid": None},)}
    loans.put("put", document)
    loans.put_many({"many": document, "merged": {}, "patched": {}})
    loans.patch("merged", document)
    loans.json_patch("patched", [{"op": "add", "path": "/rates", "value": document["rates"]}])
    assert loans.count({"rates.amount": amount}) == loans.count({"rates.due": due.astimezone(timezone.utc)}) == 4
    assert loans.count({"rates.amount": amount + Decimal("0.01")}) == 0


@pytest.mark.parametrize(
    ("value", "error", "text"),
    [
        ([{7: 12}], TypeError, "key 7"),
        ({None: 1}, TypeError, "key None"),
        ({1, 2}, TypeError, "set"),
        (datetime.fromisoformat("2030-01-01"), ValueError, "time zone"),
        (Decimal("NaN"), ValueError, "no JSON number"),
    ],
)
def test_each_write_refuses_a_value_that_would_change(app, value, error, text):
    unfit = app.sync.collection("unfit")
    unfit.put("one", {})
    for write in (
        lambda: unfit.put("one", {"value": value}),
        lambda: unfit.put_many({"one": {"value": value}}),
        lambda: unfit.patch("one", {"value": value}),
        lambda: unfit.json_patch("one", [{"op": "add", "path": "/value", "value": value}]),
    ):
        with pytest.raises(error, match=text):
            write()
    assert unfit.get("one") == {}
