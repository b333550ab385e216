#include "agent/identity/person_certificates.h"

#include <algorithm>

#include "agent/proxy/listeners/forwarded_client.h"
#include "base/clock.h"
#include "base/telemetry/log.h"
#include "net/crypto/crypto.h"
#include "net/loop/loop.h"
#include "net/tls/identity.h"

namespace mesh::agent {
namespace {

constexpr Duration kPersonSignTimeout = seconds(7);
constexpr Duration kPersonRenewalRetry = seconds(10);
constexpr Duration kPersonPruneInterval = minutes(1);

const model::CaRoot* root_with_id(const model::Catalog& catalog, const std::string& id) {
  const auto roots = catalog.roots();
  const auto found = std::ranges::find(roots, id, &model::CaRoot::id);
  return found == roots.end() ? nullptr : *found;
}

}  // namespace

PersonCertificates::PersonCertificates(net::Loop& loop, net::RpcChannel& servers, Rng rng,
                                       UniqueFunction<void()> publish)
    : loop_(loop), publish_(std::move(publish)), servers_(loop, servers, std::move(rng)) {}

void PersonCertificates::on_view(const AgentViewPtr& view) {
  if (!certificates_.empty() && view->catalog.roots_index() != view_->catalog.roots_index())
    prune_timer_.start_after({});
  view_ = view;
}

void PersonCertificates::contribute(ProxyFeedInput&, proxy::SourcedParts& parts) const {
  parts.person_identities = published_;
}

// A certificate that would expire before the next prune() does not count.
bool PersonCertificates::is_usable(const std::string& name, const Certificate& certificate) const {
  const model::Catalog& catalog = view_->catalog;
  const WallTime now = wall_now() - view_->clock_ahead.value_or(Duration{});
  const model::Principal* person = catalog.principals().find(name);
  const model::CaRoot* root = root_with_id(catalog, certificate.root_id);
  return person != nullptr && person->id == certificate.person_id && root != nullptr &&
         now + kPersonPruneInterval < certificate.identity->leaf().not_after &&
         !live_logins(catalog, *person, now).empty();
}

bool PersonCertificates::is_due(const Certificate& certificate) const {
  const MonoTime now = loop_.now();
  return now >= certificate.retry_at &&
         (now >= certificate.renew_at || !root_with_id(view_->catalog, certificate.root_id)->active);
}

void PersonCertificates::obtain(const std::string& name, const std::string& secret, Done done) {
  const auto held = certificates_.find(name);
  const bool usable = held != certificates_.end() && is_usable(name, held->second);
  if (usable && !is_due(held->second)) return done({});
  const auto [pending, is_new] = requests_.try_emplace(name);
  if (usable) {
    held->second.retry_at = loop_.now() + kPersonRenewalRetry;
    done({});
  } else if (pending->second.size() < proxy::kPersonConnectionsMax) {
    pending->second.push_back(std::move(done));
  } else {
    done(error(Code::Overloaded, "too many connections are waiting for the certificate of {}", name));
  }
  if (is_new) request(name, secret);
}

void PersonCertificates::request(const std::string& name, const std::string& secret) {
  const model::Principal* person = view_->catalog.principals().find(name);
  Bytes key_pem = net::make_key_pem();
  auto csr = net::make_csr(key_pem);
  auto finish = [this, name, id = person != nullptr ? person->id : std::string(),
                 key = std::move(key_pem)](const Result<model::PersonSignResponse>& response) mutable {
    const Status stored = store(name, std::move(id), key, response);
    net::wipe(key);
    if (!stored.ok())
      LOG_WARN("cannot obtain a person's certificate", {"person", name}, {"why", stored.error()});
    auto waiting = requests_.extract(name);
    for (Done& done : waiting.mapped()) done(stored);
  };
  if (!csr.ok()) return finish(csr.error());
  servers_.ask<model::PersonSignResponse>(
      {model::kPersonSignPath}, encode(model::PersonSignRequest{.secret = secret, .csr = std::move(*csr)}),
      loop_.now() + kPersonSignTimeout, std::move(finish));
}

Status PersonCertificates::store(const std::string& name, std::string person_id, ByteView key,
                                 const Result<model::PersonSignResponse>& response) {
  if (!response.ok()) return response.error();
  MESH_TRY(identity, net::TlsIdentity::from_pem(response->certificate, key));
  const MonoTime renew_at = loop_.now() + (identity->leaf().not_after - identity->leaf().not_before) / 2;
  certificates_[name] = {std::move(person_id), response->root_id, identity, renew_at};
  identities_.set(name, std::move(identity));
  published_ = std::make_shared<const proxy::PersonIdentities>(identities_);
  if (prune_timer_.deadline() == kNever) prune_timer_.start_after(kPersonPruneInterval);
  publish_();
  return {};
}

void PersonCertificates::prune() {
  const auto removed = std::erase_if(certificates_, [this](const auto& entry) {
    return !is_usable(entry.first, entry.second) && identities_.erase(entry.first);
  });
  if (!certificates_.empty()) prune_timer_.start_after(kPersonPruneInterval);
  if (removed == 0) return;
  published_ = std::make_shared<const proxy::PersonIdentities>(identities_);
  publish_();
}

}  // namespace mesh::agent
