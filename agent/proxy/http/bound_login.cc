#include "agent/proxy/http/bound_login.h"

#include <algorithm>

namespace mesh::proxy {
namespace {

bool is_connection_scheme(std::string_view credentials) {
  constexpr std::string_view kSchemes[] = {"NTLM", "Negotiate", "Nego2", "Kerberos", "CredSSP"};
  return std::ranges::any_of(kSchemes, [credentials](std::string_view scheme) {
    return net::equals_ignore_case(credentials.substr(0, scheme.size()), scheme);
  });
}

void retire(HttpPools::Agent& connections) {
  connections.pool->retire();
  if (connections.pool->empty()) connections.pool.reset();
}

}  // namespace

bool carries_connection_login(const net::HttpHeaders& headers) {
  constexpr std::string_view kHeader = "authorization";
  constexpr std::string_view kProxyHeader = "proxy-authorization";
  if (!headers.may_have(kHeader) && !headers.may_have(kProxyHeader)) return false;
  return std::ranges::any_of(headers.fields(), [=](const net::HttpHeaders::Field& field) {
    return (net::equals_ignore_case(field.first, kHeader) ||
            net::equals_ignore_case(field.first, kProxyHeader)) &&
           is_connection_scheme(field.second);
  });
}

BoundLogin::~BoundLogin() {
  for (const Binding& binding : bindings_) retire(*binding.connections);
}

HttpPools::Agent* BoundLogin::application(HttpPools& pools, const LocalInstance& instance,
                                          std::string_view port, const Bytes& greeting,
                                          const ClientIp& client, bool create) {
  std::string destination = fmt::format("{}\n{}\n{}", instance.service, instance.id, port);
  if (HttpPools::Agent* found = find(destination, create); found != nullptr || !create) return found;
  return add(std::move(destination),
             pools.dedicated_program(instance, port, greeting, client, sequential_, on_closed_));
}

HttpPools::Agent* BoundLogin::agent(HttpPools& pools, HttpPools::AgentKey key, const Attempts& selected,
                                    bool create) {
  const MeshEndpoint& endpoint = selected.endpoint();
  std::string destination = fmt::format("{}\n{}\n{}\n{}\n{}", key.service, endpoint.instance_id,
                                        selected.port(), endpoint.node_id.text(), key.host.to_string());
  if (HttpPools::Agent* found = find(destination, create); found != nullptr || !create) return found;
  key.version = sequential_ ? net::HttpPoolOptions::Version::Http1 : net::HttpPoolOptions::Version::Http2;
  return add(std::move(destination), pools.dedicated_agent(key, on_closed_));
}

// A login ends with its connections. The next one starts afresh, because the instance may have moved.
HttpPools::Agent* BoundLogin::find(const std::string& destination, bool create) {
  const auto found = std::ranges::find(bindings_, destination, &Binding::destination);
  if (found == bindings_.end()) return nullptr;
  if (!found->connections->pool->empty()) return found->connections.get();
  if (create) {
    retire(*found->connections);
    bindings_.erase(found);
  }
  return nullptr;
}

HttpPools::Agent* BoundLogin::add(std::string destination, std::shared_ptr<HttpPools::Agent> connections) {
  if (bindings_.size() == kBoundInstancesMax) {
    retire(*bindings_.front().connections);
    bindings_.erase(bindings_.begin());
  }
  bindings_.push_back({std::move(destination), std::move(connections)});
  return bindings_.back().connections.get();
}

void BoundLogin::keep_instance(Attempts& selected) {
  const Candidates* const among = &selected.candidates();
  std::erase_if(affinities_, [among](const Affinity& earlier) { return earlier.among == among; });
  if (affinities_.size() == kBoundInstancesMax) affinities_.erase(affinities_.begin());
  affinities_.push_back({among, selected.chosen().id});
}

}  // namespace mesh::proxy
