import json

import grpc
from google.protobuf.duration_pb2 import Duration
from quorate.v1 import tasks_pb2 as pb
from quorate.v1.tasks_pb2_grpc import TaskServiceStub

with grpc.insecure_channel("127.0.0.1:8080") as channel:
    tasks = TaskServiceStub(channel)

    # Durable on a quorum when it returns. With the same key, it can be sent again.
    task = tasks.EnqueueTask(
        pb.EnqueueTaskRequest(queue="newsletter", payload=json.dumps({"to": "ada@example.org"})),
        metadata=[("idempotency-key", "newsletter-1")],
        timeout=5,
    )

    # A worker: it waits up to 20 s for a task.
    leased = tasks.LeaseTasks(pb.LeaseTasksRequest(queue="newsletter", wait=Duration(seconds=20)), timeout=30).tasks[0]
    to = json.loads(leased.payload)["to"]
    tasks.CompleteTask(
        pb.CompleteTaskRequest(id=leased.id, lease_token=leased.lease_token, result=json.dumps(f"sent to {to}")),
        timeout=5,
    )

    task = tasks.GetTask(pb.GetTaskRequest(id=task.id), timeout=5)
    print(pb.TaskStatus.Name(task.status), task.result)
