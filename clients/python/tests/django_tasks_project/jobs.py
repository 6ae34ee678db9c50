"""Tasks in a module that the worker does not import at its start."""

import importlib
import os
from pathlib import Path

import django

tasks = importlib.import_module("django.tasks" if django.VERSION >= (6,) else "django_tasks")


def note(sender, task_result, **_):
    with Path(task_result.id).open("a") as file:
        file.write(f"{sender.__name__} {task_result.status}\n")


signals = importlib.import_module(f"{tasks.__name__}.signals")
for signal in (signals.task_enqueued, signals.task_started, signals.task_finished):
    signal.connect(note)


@tasks.task
def echo(*args, **kwargs):
    return args, kwargs


@tasks.task(queue_name="mail out", priority=2, takes_context=True)
async def introduce(context):
    return [context.task_result.id, context.attempt]


@tasks.task
def fail():
    raise ValueError("no stock")


@tasks.task(takes_context=True)
def crash_once(context):
    if context.attempt == 1:
        os._exit(1)
