#include "agent/http_api/v1/leaves.h"

#include "model/identity/ca_config.h"
#include "net/crypto/crypto.h"
#include "net/loop/loop.h"
#include "net/tls/certificate.h"

namespace mesh::agent {

MESH_MESSAGE_TABLE(IssuedLeaf, MESH_ISSUED_LEAF_FIELDS)

namespace {

constexpr Duration kLeafSignTime = seconds(7);
constexpr Duration kLeafRetry = seconds(1);

Result<IssuedLeaf> issued_leaf(const std::string& service, std::string key, const Result<model::SignResponse>& response) {
  if (!response.ok()) return response.error();
  MESH_TRY(chain, net::read_certificates(response->certificate));
  const net::CertificateInfo& info = chain.front();
  IssuedLeaf leaf{.certificate = response->certificate, .key = std::move(key), .service = service, .not_before = info.not_before, .not_after = info.not_after};
  if (!info.uris.empty()) leaf.uri = info.uris.front();
  const std::string digits = std::string(info.serial.size() % 2, '0') + info.serial;
  for (std::size_t i = 0; i < digits.size(); i += 2) leaf.serial += (i == 0 ? "" : ":") + digits.substr(i, 2);
  return leaf;
}

bool is_revoked(const model::Catalog& catalog, const IssuedLeaf& leaf) {
  const auto serial = model::parse_serial(leaf.serial);
  return serial.ok() && catalog.revocations().find(*serial) != nullptr;
}

}  // namespace

Leaves::Leaves(net::Loop& loop, ServerClient& servers) : loop_(loop), servers_(servers), timer_(loop, [this] { work(); }) {}

void Leaves::get(const std::string& service, std::uint64_t seen, MonoTime deadline, Done done) {
  const std::string name = model::fold_name(service);
  const bool full = entries_.size() >= kLeavesMax && !entries_.contains(name);
  Entry& entry = entries_[name];
  if (full) take(entry, error(Code::Overloaded, "this agent already holds the maximum of {} service certificates", kLeavesMax));
  if (entry.waiters.size() >= kLeafWaitersMax) std::prev(entry.waiters.end(), kLeafWaitersMax)->deadline = {};
  entry.waiters.push_back({seen, deadline, std::move(done)});
  timer_.start_after({});
}

void Leaves::on_view(AgentViewPtr view) {
  const bool other_roots = view_ != nullptr && view_->catalog.roots_index() != view->catalog.roots_index();
  const bool revocations = view_ != nullptr && view_->catalog.revocations_index() != view->catalog.revocations_index();
  const bool time_jumped = view_ != nullptr && std::chrono::abs(view->made_at - view_->made_at) > model::kClockErrorMin;
  const Duration ttl = view->catalog.settings().leaf_ttl;
  const bool other_ttl = view_ != nullptr && view_->catalog.settings().leaf_ttl != ttl;
  view_ = std::move(view);
  if (other_ttl) {
    for (auto& [service, entry] : entries_)
      if (entry.leaf.ok() && model::exceeds_leaf_ttl(entry.leaf->not_before, entry.leaf->not_after, ttl)) entry.renew_at = {};
  }
  if (time_jumped) {
    for (auto& [service, entry] : entries_)
      if (entry.leaf.ok() && (view_->made_at < entry.leaf->not_before || entry.leaf->not_after < view_->made_at)) entry.renew_at = {};
  }
  if (other_roots || revocations || time_jumped || other_ttl) work();
}

void Leaves::work() {
  MonoTime next = kNever;
  for (auto& [service, entry] : entries_) {
    if (entry.leaf.ok() && entry.roots_index != view_->catalog.roots_index()) entry.renew_at = {};
    if (entry.leaf.ok() && is_revoked(view_->catalog, *entry.leaf)) {
      entry.leaf = error(Code::Unavailable, "the certificate was revoked and its replacement is not ready; retry later");
      entry.renew_at = {};
    }
    if (!entry.asking && !entry.waiters.empty() && entry.renew_at <= loop_.now()) ask(service, entry);
    entry.waiters.remove_if([this, &same = entry](Waiter& waiter) {
      const bool news = !same.asking && (!same.leaf.ok() || same.leaf->modify_index != waiter.seen);
      if (news || waiter.deadline <= loop_.now()) return waiter.done(same.leaf, *view_), true;
      return false;
    });
    for (const Waiter& waiter : entry.waiters) next = std::min({next, waiter.deadline, entry.asking ? kNever : entry.renew_at});
  }
  std::erase_if(entries_, [this](const auto& one) { return !one.second.asking && one.second.waiters.empty() && (!one.second.leaf.ok() || one.second.leaf->not_after < view_->made_at); });
  timer_.start_at(next);
}

void Leaves::ask(const std::string& service, Entry& entry) {
  entry.roots_index = view_->catalog.roots_index();
  Bytes key = net::make_key_pem();
  auto csr = net::make_csr(key);
  if (!csr.ok()) return take(entry, csr.error());
  entry.asking = true;
  servers_.sign({.service = service, .csr = std::move(*csr), .node_id = view_->local.node().id, .on_demand = true}, loop_.now() + kLeafSignTime,
                [this, service, key = std::move(key)](const Result<model::SignResponse>& response) mutable {
                  take(entries_.at(service), issued_leaf(service, std::move(key), response));
                  work();
                });
}

void Leaves::take(Entry& entry, Result<IssuedLeaf> leaf) {
  entry.asking = false;
  entry.renew_at = loop_.now() + (leaf.ok() ? (leaf->not_after - leaf->not_before) * 2 / 3 : kLeafRetry);
  if (leaf.ok()) leaf->create_index = leaf->modify_index = std::max(index_offset(view_->catalog.cluster()) + view_->catalog.index(), entry.leaf.ok() ? entry.leaf->modify_index + 1 : 1);
  if (leaf.ok() || !entry.leaf.ok() || entry.leaf->not_after < view_->made_at) entry.leaf = std::move(leaf);
}

}  // namespace mesh::agent
