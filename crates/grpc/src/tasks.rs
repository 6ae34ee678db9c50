//! [`TaskService`]: `/v1/tasks` and `/v1/queues`.

use crate::{
    gateway::{Gateway, prefer_wait, segment, set_condition},
    proto::{
        AcceptedSweep, CancelTaskRequest, CompleteTaskRequest, CompleteTasksRequest, CompleteTasksResponse,
        DeleteTaskRequest, DeleteTaskResponse, EnqueueTaskRequest, EnqueueTasksRequest, EnqueueTasksResponse,
        ExtendTaskRequest, FailTaskRequest, GetQueueRequest, GetTaskRequest, LeaseTasksRequest, LeaseTasksResponse,
        ListQueuesRequest, ListQueuesResponse, ListTasksRequest, ListTasksResponse, PurgeQueueRequest, PutQueueRequest,
        Queue, ReleaseTaskRequest, RetryFailedTasksRequest, RetryTaskRequest, Task, task_service_server::TaskService,
    },
};
use axum::http::Method;
use tonic::{Request, Response, Status};

#[tonic::async_trait]
impl TaskService for Gateway {
    async fn enqueue_task(&self, request: Request<EnqueueTaskRequest>) -> Result<Response<Task>, Status> {
        self.post("/v1/tasks", request).await
    }

    async fn enqueue_tasks(
        &self,
        request: Request<EnqueueTasksRequest>,
    ) -> Result<Response<EnqueueTasksResponse>, Status> {
        self.post("/v1/tasks/batch", request).await
    }

    async fn get_task(&self, mut request: Request<GetTaskRequest>) -> Result<Response<Task>, Status> {
        let id = segment("id", &mut request.get_mut().id)?;
        let wait = request.get_mut().wait.take();
        prefer_wait(&mut request, wait);
        self.get(&format!("/v1/tasks/{id}"), request).await
    }

    async fn list_tasks(&self, request: Request<ListTasksRequest>) -> Result<Response<ListTasksResponse>, Status> {
        self.get("/v1/tasks", request).await
    }

    async fn cancel_task(&self, mut request: Request<CancelTaskRequest>) -> Result<Response<Task>, Status> {
        let id = segment("id", &mut request.get_mut().id)?;
        self.post(&format!("/v1/tasks/{id}/cancel"), request).await
    }

    async fn retry_task(&self, mut request: Request<RetryTaskRequest>) -> Result<Response<Task>, Status> {
        let id = segment("id", &mut request.get_mut().id)?;
        self.post(&format!("/v1/tasks/{id}/retry"), request).await
    }

    async fn delete_task(
        &self,
        mut request: Request<DeleteTaskRequest>,
    ) -> Result<Response<DeleteTaskResponse>, Status> {
        let id = segment("id", &mut request.get_mut().id)?;
        self.write(Method::DELETE, &format!("/v1/tasks/{id}"), request).await
    }

    async fn get_queue(&self, mut request: Request<GetQueueRequest>) -> Result<Response<Queue>, Status> {
        let queue = segment("queue", &mut request.get_mut().queue)?;
        self.get(&format!("/v1/queues/{queue}"), request).await
    }

    async fn list_queues(&self, request: Request<ListQueuesRequest>) -> Result<Response<ListQueuesResponse>, Status> {
        self.get("/v1/queues", request).await
    }

    async fn put_queue(&self, mut request: Request<PutQueueRequest>) -> Result<Response<Queue>, Status> {
        let queue = segment("queue", &mut request.get_mut().queue)?;
        let if_version = request.get_mut().if_version.take();
        set_condition(request.metadata_mut(), if_version);
        self.write(Method::PUT, &format!("/v1/queues/{queue}"), request).await
    }

    async fn purge_queue(&self, mut request: Request<PurgeQueueRequest>) -> Result<Response<AcceptedSweep>, Status> {
        let queue = segment("queue", &mut request.get_mut().queue)?;
        self.post(&format!("/v1/queues/{queue}/purge"), request).await
    }

    async fn retry_failed_tasks(
        &self,
        mut request: Request<RetryFailedTasksRequest>,
    ) -> Result<Response<AcceptedSweep>, Status> {
        let queue = segment("queue", &mut request.get_mut().queue)?;
        self.post(&format!("/v1/queues/{queue}/retry-failed"), request).await
    }

    async fn lease_tasks(
        &self,
        mut request: Request<LeaseTasksRequest>,
    ) -> Result<Response<LeaseTasksResponse>, Status> {
        let queue = segment("queue", &mut request.get_mut().queue)?;
        self.post(&format!("/v1/queues/{queue}/lease"), request).await
    }

    async fn complete_task(&self, mut request: Request<CompleteTaskRequest>) -> Result<Response<Task>, Status> {
        let id = segment("id", &mut request.get_mut().id)?;
        self.post(&format!("/v1/tasks/{id}/complete"), request).await
    }

    async fn complete_tasks(
        &self,
        mut request: Request<CompleteTasksRequest>,
    ) -> Result<Response<CompleteTasksResponse>, Status> {
        let queue = segment("queue", &mut request.get_mut().queue)?;
        self.post(&format!("/v1/queues/{queue}/complete"), request).await
    }

    async fn fail_task(&self, mut request: Request<FailTaskRequest>) -> Result<Response<Task>, Status> {
        let id = segment("id", &mut request.get_mut().id)?;
        self.post(&format!("/v1/tasks/{id}/fail"), request).await
    }

    async fn extend_task(&self, mut request: Request<ExtendTaskRequest>) -> Result<Response<Task>, Status> {
        let id = segment("id", &mut request.get_mut().id)?;
        self.post(&format!("/v1/tasks/{id}/extend"), request).await
    }

    async fn release_task(&self, mut request: Request<ReleaseTaskRequest>) -> Result<Response<Task>, Status> {
        let id = segment("id", &mut request.get_mut().id)?;
        self.post(&format!("/v1/tasks/{id}/release"), request).await
    }
}
