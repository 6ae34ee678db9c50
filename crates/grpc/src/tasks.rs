//! [`TaskService`]: `/v1/tasks` and `/v1/queues/{queue}`.

use crate::{
    gateway::{Gateway, prefer_wait, segment},
    proto::{
        CancelTaskRequest, CompleteTaskRequest, CompleteTasksRequest, CompleteTasksResponse, EnqueueTaskRequest,
        EnqueueTasksRequest, EnqueueTasksResponse, ExtendTaskRequest, FailTaskRequest, GetTaskRequest,
        LeaseTasksRequest, LeaseTasksResponse, ListTasksRequest, ListTasksResponse, ReleaseTaskRequest, Task,
        task_service_server::TaskService,
    },
};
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
