#include "agent/proxy/listeners/handed_connection.h"

#include "agent/proxy/worker_context.h"

namespace mesh::proxy {

MESH_MESSAGE_TABLE(HttpState, MESH_HTTP_STATE_FIELDS)
MESH_MESSAGE_TABLE(CalledInstance, MESH_CALLED_INSTANCE_FIELDS)
MESH_MESSAGE_TABLE(ConnectionState, MESH_CONNECTION_STATE_FIELDS)

ContinuedConnection::ContinuedConnection(ConnectionTable& table, HandedConnection handed)
    : Connection(table, handed.state.side == model::ConnectionSide::Source ? Direction::Outbound : Direction::Inbound),
      from_elsewhere_(handed.state.from_elsewhere),
      handed_(std::make_unique<HandedConnection>(std::move(handed))) {}

void ContinuedConnection::start() {
  HandedConnection handed = std::move(*std::exchange(handed_, nullptr));
  if (auto& http = handed.state.http) {
    auto client = net::take_over(worker_.loop(), {std::move(handed.source), std::move(http->client)});
    if (!client.ok()) return cut({model::ReasonCode::Draining, client.error().message, {}});
    return go_on(handed.state, std::move(*client));
  }
  RelayState& relay = handed.state.relay;
  auto source = net::take_over(worker_.loop(), {std::move(handed.source), std::move(relay.source)});
  auto destination = net::take_over(worker_.loop(), {std::move(handed.destination), std::move(relay.destination)});
  for (const auto* leg : {&source, &destination})
    if (!leg->ok()) return cut({model::ReasonCode::Draining, leg->error().message, {}});
  go_on(handed.state, std::move(*source), std::move(*destination));
}

void ContinuedConnection::release() {}

}  // namespace mesh::proxy
