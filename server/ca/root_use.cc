#include "server/ca/root_use.h"

#include <algorithm>
#include <map>
#include <utility>

#include "base/text/time_text.h"
#include "net/tls/certificate.h"
#include "server/state/members.h"
#include "server/ca/root.h"

namespace mesh::server {

namespace {

constexpr Duration kRenewedWithin = hours(48);  // agents do it daily

using Roots = std::vector<const model::CaRoot*>;

std::vector<const model::Leaf*> leaves_in_use(const State& state, const std::vector<const model::Leaf*>& leaves, WallTime now) {
  std::map<std::pair<std::string_view, std::string_view>, const model::Leaf*> newest;
  for (const model::Leaf* leaf : leaves) {
    const model::Leaf*& known = newest[{leaf->node_id.text(), leaf->service}];
    if (leaf->not_after > now && (known == nullptr || known->create_index < leaf->create_index)) known = leaf;
  }
  std::vector<const model::Leaf*> out;
  for (const auto& [subject, leaf] : newest)
    if (leaf != nullptr && check_may_have_leaf(state, leaf->node_id, leaf->service).ok()) out.push_back(leaf);
  return out;
}

// The one that signed when the leaf was recorded; null: it is trusted no longer.
const model::CaRoot* root_of(const model::Leaf& leaf, const Roots& roots) {
  const model::CaRoot* found = nullptr;
  for (const model::CaRoot* root : roots)
    if (root->create_index <= leaf.create_index && (found == nullptr || found->create_index < root->create_index)) found = root;
  return found;
}

model::RootUse described(const model::CaRoot& root) {
  model::RootUse out;
  out.id = root.id;
  const auto chain = net::read_certificates(root.certificate);
  out.subject = chain.ok() ? chain->front().subject : root.name;
  out.key_hash = chain.ok() ? to_hex(chain->front().key_hash) : root.key_id;
  if (root.name.starts_with(kIssuedBy)) out.issuer = root.name.substr(kIssuedBy.size());
  out.state = root.active ? model::RootState::Signing : model::RootState::Retiring;
  out.not_before = root.not_before;
  out.not_after = root.not_after;
  out.trusted_until = root.trusted_until;
  return out;
}

void note_behind(std::map<std::string, model::RootLaggard>& behind, const model::Leaf& leaf, const State& state) {
  const model::Member& member = *state.member(leaf.node_id);
  model::RootLaggard& laggard = behind[member.name];
  laggard.name = member.name;
  laggard.id = member.node_id;
  ++laggard.certificates;
  laggard.until = std::max(laggard.until, leaf.not_after);
}

std::string risk_of(const State& state, const model::Member& member, const model::Leaf* own, WallTime now) {
  if (own == nullptr) return "its certificate has expired; it will get a new one when it reaches a server";
  const model::Check* health = state.catalog().check(member.node_id, model::kSerfHealth);
  if (health != nullptr && health->status == model::CheckStatus::Critical)
    return fmt::format("is unreachable; its certificate is valid until {}", format_time(own->not_after));
  if (own->not_before + kRenewedWithin > now) return {};
  return fmt::format("has not renewed its certificate since {} (expected daily); run 'meshctl doctor' on that host", format_time(own->not_before));
}

}  // namespace

model::CaResponse root_use(const State& state, WallTime now) {
  Roots roots = state.catalog().roots();
  std::sort(roots.begin(), roots.end(), [](const auto* a, const auto* b) { return a->create_index > b->create_index; });
  model::CaResponse out;
  for (const model::CaRoot* root : roots) out.roots.push_back(described(*root));
  std::map<std::string, model::RootLaggard> behind;
  for (const model::Leaf* leaf : leaves_in_use(state, rows_of(state.leaves()), now)) {
    const model::CaRoot* root = root_of(*leaf, roots);
    if (root == nullptr || !root->active) note_behind(behind, *leaf, state);
    const auto place = std::find(roots.begin(), roots.end(), root);
    if (place == roots.end()) continue;
    model::RootUse& use = out.roots[static_cast<std::size_t>(place - roots.begin())];
    ++(leaf->service.empty() ? use.nodes : use.services);
  }
  for (auto& [name, laggard] : behind) out.behind.push_back(std::move(laggard));
  return out;
}

std::vector<model::RootRisk> root_risks(const State& state, WallTime now) {
  std::map<std::string_view, const model::Leaf*> own;
  for (const model::Leaf* leaf : leaves_in_use(state, rows_of(state.leaves()), now))
    if (leaf->service.empty()) own[leaf->node_id.text()] = leaf;
  std::vector<model::RootRisk> out;
  state.members().each({}, [&](const Bytes& node_id, const model::Member& member) {
    const auto leaf = own.find(node_id);
    std::string why = member.revoked_at ? "" : risk_of(state, member, leaf == own.end() ? nullptr : leaf->second, now);
    if (!why.empty()) out.push_back({member.name, member.node_id, std::move(why)});
  });
  std::sort(out.begin(), out.end(), [](const auto& a, const auto& b) { return a.name < b.name; });
  return out;
}

std::vector<std::string> servers_behind(const State& state, WallTime now) {
  const Roots roots = state.catalog().roots();
  const auto is_current = [&roots](const model::Leaf* leaf) {
    const model::CaRoot* root = root_of(*leaf, roots);
    return leaf->service.empty() && root != nullptr && root->active;
  };
  std::vector<std::string> out;
  for (const model::Server* server : state.catalog().servers())
    if (std::ranges::none_of(leaves_in_use(state, state.lookups().leaves_of(server->node_id), now), is_current)) out.push_back(server->name);
  return out;
}

}  // namespace mesh::server
