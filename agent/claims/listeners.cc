#include "agent/claims/listeners.h"

#include <algorithm>
#include <filesystem>

namespace mesh::agent {
namespace {

ListenerClaim listener_claim_of(const proxy::ServiceBind& bind) {
  ListenerClaim claim{bind.instance.empty() ? ListenerKind::Upstream : ListenerKind::Direct, bind.at};
  if (bind.ingress) claim.kind = bind.ingress->by_entry ? ListenerKind::Gateway : ListenerKind::Ingress;
  if (bind.at.is_unix())
    claim.at = net::UnixPath{std::filesystem::path(bind.at.unix_path()).lexically_normal().string()};
  return claim;
}

// A file's gateway and direct ports yield to the addresses that files spell out.
std::pair<int, WallTime> listener_precedence(const DeclaredListener& listener) {
  if (!listener.from_file) return {3, listener.since};
  if (!listener.bind.instance.empty()) return {2, listener.since};
  return {listener.bind.ingress && listener.bind.ingress->by_entry ? 1 : 0, listener.since};
}

class OpenListeners {
 public:
  using Entry = std::pair<ListenerClaim, const proxy::ServiceBind*>;

  void add(const ListenerClaim& claim, const proxy::ServiceBind* bind) {
    const Entry& entry = exact_.try_emplace(claim.at, claim, bind).first->second;
    if (claim.at.is_unix()) return;
    all_[claim.at.address().port].push_back(&entry);
    if (claim.at.address().ip.is_any()) wildcards_[claim.at.address().port].push_back(&entry);
  }

  const Entry* holder_of(const ListenerClaim& wanted) {
    if (const auto same = exact_.find(wanted.at); same != exact_.end()) return &same->second;
    if (wanted.at.is_unix()) return nullptr;
    for (const Entry* entry : (wanted.at.address().ip.is_any() ? all_ : wildcards_)[wanted.at.address().port])
      if (blocks_listener(entry->first, wanted)) return entry;
    return nullptr;
  }

 private:
  std::map<net::Endpoint, Entry> exact_;
  std::map<std::uint16_t, std::vector<const Entry*>> all_, wildcards_;
};

}  // namespace

bool blocks_listener(const ListenerClaim& held, const ListenerClaim& wanted) {
  if (held.at == wanted.at) return true;
  if (held.at.is_unix() || wanted.at.is_unix()) return false;
  const net::Address& a = held.at.address();
  const net::Address& b = wanted.at.address();
  if (a.port != b.port || (!a.ip.is_any() && !b.ip.is_any())) return false;
  // Only files declare these, and the kernel prefers the specific address.
  if (held.kind == wanted.kind && (held.kind == ListenerKind::Ingress || held.kind == ListenerKind::Gateway))
    return false;
  // IPv6 sockets never accept IPv4, but outside clients expect one service on both.
  return a.ip.is_v4() == b.ip.is_v4() || wanted.kind == ListenerKind::Gateway ||
         wanted.kind == ListenerKind::Direct;
}

std::vector<proxy::ServiceBind> settle_listeners(std::vector<DeclaredListener> declared,
                                                 const std::vector<net::Endpoint>& daemon) {
  std::multimap<std::pair<int, WallTime>, proxy::ServiceBind*> ordered;
  for (DeclaredListener& listener : declared) ordered.emplace(listener_precedence(listener), &listener.bind);
  OpenListeners open;
  for (const net::Endpoint& at : daemon) open.add({.at = at}, nullptr);
  std::vector<proxy::ServiceBind> binds;
  for (const auto& [precedence, bind] : ordered) {
    if (!bind->conflict.empty()) {
      binds.push_back(*bind);
      continue;
    }
    const ListenerClaim claim = listener_claim_of(*bind);
    if (const OpenListeners::Entry* entry = open.holder_of(claim)) {
      const auto& [held, other] = *entry;
      bind->shared = other != nullptr && !other->is_public() && !bind->is_public() && held.at == claim.at &&
                     other->to == bind->to;
      if (bind->shared && other->owner == bind->owner) continue;
      bind->conflict = fmt::format("{} is used by another listener of this agent ({})", bind->at.to_string(),
                                   other != nullptr ? "service " + other->owner : "meshd itself");
    } else {
      open.add(claim, bind);
    }
    binds.push_back(*bind);
  }
  return binds;
}

}  // namespace mesh::agent
