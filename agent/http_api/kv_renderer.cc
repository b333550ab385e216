#include "agent/http_api/kv_renderer.h"

#include "agent/http_api/render_queue.h"

namespace mesh::agent {

std::optional<net::WorkQueue::Ticket> KvRenderer::reserve(const Call& call, std::size_t size) {
  if (size <= kInlineKvBytesMax) return std::nullopt;
  auto ticket = queue_.reserve(call.caller().client, size);
  return ticket.ok() ? std::optional(std::move(*ticket)) : std::nullopt;
}

void KvRenderer::add(net::WorkQueue::Ticket ticket, std::unique_ptr<Call> call, Bytes encoded,
                     RenderStored render, ThenStored otherwise) {
  auto job = [bytes = std::move(encoded), catalog = call->view().catalog, render,
              pretty = call->target().flag("pretty")]() -> Result<Output> {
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
  queue_.submit(
      std::move(ticket), std::move(job),
      [this, call = std::move(call), otherwise = std::move(otherwise)](Result<Output> output) mutable {
        if (!output.ok()) return call->fail(output.error());
        if (output->body.empty()) return otherwise(std::move(call), std::move(output->response));
        send(*call, std::move(*output));
      });
}

void KvRenderer::send(Call& call, Output output) {
  const std::string& client = call.caller().client;
  if (!bodies_.has_room(client)) return call.fail(too_many_unread_responses(client));
  net::HttpResponse headers = json_response({}, {});
  add_stored_headers(call, headers, output.response);
  call.send(std::move(headers), bodies_.hold(client, std::move(output.body)));
}

}  // namespace mesh::agent
