#include "agent/http_api/kv_renderer.h"

#include "agent/http_api/render_queue.h"

namespace mesh::agent {

static_assert(kQueuedKvBytesMax / kInlineKvBytesMax < net::BlockingWorker::kJobsMax);

void KvRenderer::add(std::unique_ptr<Call> call, Bytes encoded, RenderStored render, ThenStored otherwise) {
  if (worker_ == nullptr) worker_ = std::make_unique<net::BlockingWorker>(call->parts().loop.ref(), "api-kv");
  const std::size_t size = encoded.size();
  // The worker keeps a finished job for a while, so the job releases its inputs itself.
  auto job = [input = std::pair(std::move(encoded), call->view().catalog), render,
              pretty = call->target().flag("pretty")]() mutable -> Result<Output> {
    const auto [bytes, catalog] = std::exchange(input, {});
    MESH_TRY(response, decode<model::KvReadResponse>(bytes));
    Bytes body;
    JsonWriter out(body, {.pretty = pretty});
    if (!render(out, response, catalog)) return Output{std::move(response), {}};
    if (pretty) body += '\n';
    response.entries.clear();
    response.keys.clear();
    response.sessions.clear();
    response.txn.rows.clear();
    return Output{std::move(response), std::move(body)};
  };
  queued_bytes_ += size;
  queue_.push_back({std::move(call), std::move(otherwise), size});
  worker_->run(std::move(job), [this](Result<Output> output) { finish(std::move(output)); });
}

void KvRenderer::finish(Result<Output> output) {
  Queued done = std::move(queue_.front());
  queue_.pop_front();
  queued_bytes_ -= done.size;
  if (!output.ok()) return done.call->fail(output.error());
  if (output->body.empty()) return done.otherwise(std::move(done.call), std::move(output->response));
  const std::string& client = done.call->caller().client;
  if (!bodies_.has_room(client)) return done.call->fail(too_many_unread_responses(client));
  net::HttpResponse headers = json_response({}, {});
  add_stored_headers(*done.call, headers, output->response);
  done.call->send(std::move(headers), bodies_.hold(client, std::move(output->body)));
}

}  // namespace mesh::agent
