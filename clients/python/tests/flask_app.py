"""A Flask app that pushes its context when it is imported, and tasks with sessions that live outside of them."""

import asyncio
import os
import random
import threading

import sqlalchemy
from flask import Flask, g
from flask_mail import Mail, Message
from flask_sqlalchemy import SQLAlchemy
from sqlalchemy.orm import Session

from faulty import began, wait_for, wait_for_async
from quorate_client import Quorate, current_task
from work import FOLDER, note

web = Flask(__name__)
web.config.update(SQLALCHEMY_DATABASE_URI=f"sqlite:///{FOLDER}/db?timeout=60", MAIL_SUPPRESS_SEND=True)
db, mail, app = SQLAlchemy(web), Mail(web), Quorate()
web.app_context().push()
g.sender = "shop@example.org"
lock, dice, seen = threading.Lock(), random.Random(7), []
session = Session(db.engine)


class Invoice(db.Model):
    id = db.Column(db.Integer, primary_key=True)


first = db.session.get(Invoice, 100) if os.environ.get("KEEPS_OBJECT") else None


@web.teardown_appcontext
def closed(error):
    note("teardown", f"{current_task().args[0]} {type(error).__name__} {sorted(g)}")


def settle(session, number):
    """Of three tasks, one commits, one rolls back, and one fails with its row in the session."""
    if number % 3 == 2:
        raise ValueError("the card is declined")
    session.rollback() if number % 3 else session.commit()
    return os.getpid()


@app.task(retries=0)
def bill(number):
    g.number = number
    db.session.add(Invoice(id=number))
    began()
    wait_for("gate")
    mail.send(Message("Your invoice", sender=g.sender, recipients=["ada@example.org"], body="Thanks"))
    return settle(db.session, g.number)


@app.task(retries=0)
def bill_in_thread(number):
    with lock:
        seen.append(number)
    return bill(number)


@app.task(isolated=False)
async def bill_in_loop(number):
    g.number = number
    db.session.add(Invoice(id=number))
    began()
    await wait_for_async("gate")
    await asyncio.sleep(0)
    return settle(db.session, number)


@app.task(retries=0)
def uses_first(_):
    db.session.add(first)
    return first.id


@app.task(retries=0)
def own_session(number):
    session.execute(sqlalchemy.text("select :number"), {"number": dice.random()})
    began()
    wait_for("gate")
    return os.getpid()


@app.task(retries=0)
def in_turn(number):
    seen.append(number)
    began()
    session.add(Invoice(id=number))
    wait_for("gate")
    settle(session, number % 2)
    return len(seen)
