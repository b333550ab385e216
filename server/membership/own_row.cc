#include "server/membership/own_row.h"

#include <utility>

#include "base/telemetry/log.h"
#include "model/rpc/protocol.h"

namespace mesh::server {

class OwnRow::Sink final : public net::RpcReplySink {
 public:
  explicit Sink(OwnRow& row) : row_(row), alive_(row.callbacks_.watch()) {}
  void finish(Result<Bytes> result) override {
    if (!alive_()) return;
    row_.under_way_ = false;
    const Status told = status_of(result);
    if (told.ok()) LOG_INFO("published this server's address to the cluster", {"address", row_.address_});
    else LOG_WARN("failed to publish this server's address to the cluster; retrying", {"address", row_.address_}, {"why", told.error()});
  }
  void set_on_cancelled(UniqueFunction<void()>) override {}  // nobody cancels

 private:
  OwnRow& row_;
  net::CallbackScope::Watch alive_;
};

OwnRow::OwnRow(ServiceParts parts, net::RpcServer& rpc, std::string address, std::uint64_t seed)
    : parts_(std::move(parts)), rpc_(rpc), address_(std::move(address)), rng_(seed), timer_(parts_.loop, [this] { look(); }) {
  timer_.start_after(kLookEvery);
}

void OwnRow::look() {
  timer_.start_after(kLookEvery);
  const std::uint64_t server_id = parts_.host.core().self().value();
  const model::Server* row = parts_.state().catalog().server(server_id);
  if (row == nullptr || row->address == address_ || under_way_ || address_.empty()) return;
  tell(server_id);
}

void OwnRow::tell(std::uint64_t server_id) {
  under_way_ = true;
  model::ApplyRequest request;
  request.command = model::make_command(model::ServerUpdateCommand{server_id, model::NodeId(parts_.node_id), address_});
  while (request.command.request_id.size() < model::kRequestIdBytes) append_be64(request.command.request_id, rng_.next());
  const net::RpcPeer self{net::RpcPeer::Kind::Server, parts_.node_id};
  rpc_.dispatch(model::kApplyPath, {self, encode(request), parts_.loop.now() + kTellTimeout}, std::make_unique<Sink>(*this));
}

}  // namespace mesh::server
