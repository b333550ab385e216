#include "server/auth/refresh_service.h"

#include "model/names.h"
#include "model/policy/login_routes.h"
#include "server/state/agent_levels.h"

namespace mesh::server {

void RefreshService::serve(RpcService& rpc) {
  rpc.add<model::RefreshRequest>({model::kRefreshPath, Wish::Sign, retry_safe, rpc.leader()}, this,
                                 &RefreshService::handle);
}

void RefreshService::find_gateways(const model::Catalog& catalog) {
  if (std::exchange(config_index_, catalog.config_index()) == catalog.config_index()) return;
  gateways_.clear();
  for (const model::ConfigEntry* route : catalog.config_entries(model::ConfigKind::HttpRoute))
    for (const std::string& provider : model::login_providers_of(*route))
      if (catalog.config_entry(model::ConfigKind::JwtProvider, provider) != nullptr)
        for (const model::EntryReference& parent : route->parents) gateways_[provider].insert(parent.name);
  std::erase_if(tables_, [this](const auto& table) { return !gateways_.contains(table.first); });
}

Result<model::RefreshResponse> RefreshService::handle(Request<model::RefreshRequest>& request) {
  if (!parts_.host.serves()) return error(Code::Unavailable, "this server is not the leader");
  model::RefreshRequest& message = request.message;
  if (message.id.size() > model::kRefreshIdBytes || message.result.size() > model::kRefreshResultBytesMax)
    return error(Code::Invalid, "the ID or result of a refresh is too large");
  if (request.peer.kind != net::RpcPeer::Kind::Local) message.node_id = model::NodeId(request.peer.id);
  const State& state = parts_.state();
  find_gateways(state.catalog());
  const auto provider = gateways_.find(model::fold_name(message.provider));
  if (provider == gateways_.end()) return error(Code::Denied, "no gateway uses the requested provider");
  bool allowed = false;
  bool older = false;
  for (const std::string& name : provider->second) {
    for (const model::InstanceView& gateway : state.catalog().instances_of(name)) {
      const model::Member* member = state.member(gateway.node->id);
      if (member == nullptr || gateway.instance->ingress.empty()) continue;
      if (gateway.instance->owner != model::Owner::Agent) continue;
      allowed = allowed || member->node_id == message.node_id;
      older = older || agent_level(state, *member) < model::kSharedRefreshLevel;
    }
  }
  if (!allowed) return error(Code::Denied, "no gateway on this host uses the requested provider");
  model::RefreshResponse response = tables_[provider->first].apply(message, parts_.loop.now());
  response.older_gateways = older;
  return response;
}

}  // namespace mesh::server
