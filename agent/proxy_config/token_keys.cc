#include "agent/proxy_config/token_keys.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/text/base64.h"
#include "base/os/file.h"
#include "base/telemetry/log.h"
#include "model/acl/credentials.h"
#include "model/policy/login_routes.h"
#include "model/acl/entry_claims.h"
#include "net/loop/loop.h"
#include "net/tls/identity.h"

namespace mesh::agent {

namespace {

const model::RemoteKeySet* remote_of(const model::ConfigEntry& entry) {
  return entry.json_web_key_set && entry.json_web_key_set->remote ? &*entry.json_web_key_set->remote : nullptr;
}
const model::LocalKeySet* local_of(const model::ConfigEntry& entry) {
  return entry.json_web_key_set && entry.json_web_key_set->local ? &*entry.json_web_key_set->local : nullptr;
}

// A URL, a path or the keys in base64, of which none looks like another.
std::string_view place_of_keys(const model::ConfigEntry& entry) {
  if (const model::RemoteKeySet* remote = remote_of(entry)) return remote->uri;
  const model::LocalKeySet* local = local_of(entry);
  return local == nullptr ? std::string_view() : local->filename.empty() ? local->jwks : local->filename;
}

// With OIDC, the keys are found through the discovery document, and ID tokens are addressed to the client.
std::shared_ptr<const model::ConfigEntry> with_oidc_defaults(const std::shared_ptr<const model::ConfigEntry>& stored) {
  if (!stored->oidc) return stored;
  auto entry = std::make_shared<model::ConfigEntry>(*stored);
  const std::string& own = entry->oidc->discovery_url;
  const bool is_document = own.find("/.well-known/") != std::string::npos || own.find('?') != std::string::npos;
  model::RemoteKeySet remote{.uri = is_document ? own : net::oidc_discovery_url(own.empty() ? entry->issuer : own)};
  if (entry->oidc->trusted_ca) remote.cluster.tls_certificates = model::JwksTls{*entry->oidc->trusted_ca};
  entry->json_web_key_set = model::JsonWebKeySet{.remote = std::move(remote)};
  entry->audiences.push_back(entry->oidc->client_id);
  return entry;
}

// Empty if the CA is inline.
std::string ca_file_of(const model::RemoteKeySet& remote) {
  return remote.cluster.tls_certificates ? remote.cluster.tls_certificates->trusted_ca.filename : std::string(kSystemRoots);
}

// An inline CA is parsed again for each fetch.
bool same_roots(const net::TrustBundle* a, const net::TrustBundle* b) {
  if (a == b || a == nullptr || b == nullptr) return a == b;
  return std::ranges::equal(a->roots(), b->roots(), {}, &net::CertificateInfo::key_hash, &net::CertificateInfo::key_hash);
}

// Older servers have let longer ones through.
Duration or_default(Duration declared, Duration otherwise) { return std::min(declared == Duration{} ? otherwise : declared, model::kKeySetPauseMax); }

// How long what has come is good for.
Duration keep_for(const model::ConfigEntry& entry, Duration max_age) {
  const model::RemoteKeySet* remote = remote_of(entry);
  return remote == nullptr ? kKeyFileInterval : or_default(remote->cache_duration, std::min(or_default(max_age, model::kKeySetCacheDefault), model::kKeySetCacheDefault));
}

Duration first_pause(const model::ConfigEntry& entry) {
  const model::RemoteKeySet* remote = remote_of(entry);
  return remote == nullptr ? kKeyFileInterval : or_default(remote->retry_policy.retry_policy_back_off.base_interval, model::kKeySetBackOffDefault);
}

Duration last_pause(const model::ConfigEntry& entry) {
  const model::RemoteKeySet* remote = remote_of(entry);
  const Duration declared = remote == nullptr ? kKeyFileInterval : remote->retry_policy.retry_policy_back_off.max_interval;
  return or_default(declared, 10 * first_pause(entry));
}

std::set<std::string> intention_providers(const model::Catalog& catalog, std::string_view service) {
  std::set<std::string> out;
  const auto add = [&out](const std::optional<model::JwtRequirement>& requirement) {
    if (!requirement) return;
    for (const model::JwtAccepted& one : requirement->providers) out.insert(model::fold_name(one.name));
  };
  for (const model::Intention* intention : catalog.intentions_to(service)) {
    add(intention->jwt);
    for (const model::Permission& permission : intention->permissions) add(permission.jwt);
  }
  return out;
}

// These hold the provider's cookie key (GatewayKeyService).
proxy::LoginGateways login_gateways(const model::Catalog& catalog) {
  proxy::LoginGateways out;
  for (const model::ConfigEntry* route : catalog.config_entries(model::ConfigKind::HttpRoute))
    for (const std::string& provider : model::login_providers_of(*route))
      for (const model::EntryReference& parent : route->parents)
        if (catalog.config_entry(model::ConfigKind::ApiGateway, parent.name) != nullptr) out[provider].insert(model::fold_name(parent.name));
  return out;
}

// A service uses the providers of its intentions, and of the http-routes that lead to it.
proxy::HeadersByService payload_headers_by_service(const model::Catalog& catalog, const LocalState& local) {
  std::map<std::string, std::string> headers;  // by provider
  for (const model::ConfigEntry* provider : catalog.config_entries(model::ConfigKind::JwtProvider))
    if (provider->forwarding) headers[model::fold_name(provider->name)] = provider->forwarding->header_name;
  if (headers.empty()) return {};
  std::map<std::string, std::set<std::string>> backends, used;  // by provider, by service
  for (const model::ConfigEntry* route : catalog.config_entries(model::ConfigKind::HttpRoute))
    for (const std::string& provider : claimed_names(*route, model::EntryClaim::Kind::Provider))
      if (headers.contains(provider)) backends[provider].merge(claimed_names(*route, model::EntryClaim::Kind::Backend));
  for (const auto& [provider, names] : backends)
    for (const std::string& service : reachable_services(catalog, names)) used[service].insert(provider);
  const std::set<std::string> of_all = intention_providers(catalog, model::kAnyService);
  proxy::HeadersByService out;
  for (const auto& [id, service] : local.services()) {
    const auto [own, fresh] = out.try_emplace(model::fold_name(service.instance.name));
    if (!fresh) continue;
    std::set<std::string>& providers = used[own->first];
    providers.merge(intention_providers(catalog, own->first));
    providers.insert(of_all.begin(), of_all.end());
    for (const std::string& provider : providers)
      if (const auto header = headers.find(provider); header != headers.end()) own->second.push_back(header->second);
  }
  return out;
}

}  // namespace

std::set<std::string> wanted_providers(const model::Catalog& catalog, const LocalState& local) {
  std::set<std::string> services{std::string(model::kAnyService)}, out;
  for (const auto& [id, service] : local.services()) {
    services.insert(model::fold_name(service.instance.name));
    out.merge(model::login_providers_of(catalog, service.instance));
  }
  for (const std::string& service : services) out.merge(intention_providers(catalog, service));
  return out;
}

TokenKeys::TokenKeys(net::Loop& loop, MetricRegistry& metrics, Rng rng, UniqueFunction<void()> on_change)
    : loop_(loop),
      disk_(loop.ref(), net::WorkerPool::blocking()),
      rng_(std::move(rng)),
      on_change_(std::move(on_change)),
      fetches_(metrics.counters({.name = "meshd_token_key_fetches_total",
                                 .help = "Attempts to load a jwt-provider's key set from a URL or file, by result.",
                                 .labels = {"provider", "result"}})),
      timer_(loop, [this] { work(); }),
      patience_(loop, [this] { end_wait(); }) {}

// Also for http, which may redirect to https.
std::set<TlsFileNames> TokenKeys::ca_files() const {
  std::set<TlsFileNames> files;
  for (const auto& [name, source] : sources_) {
    const model::RemoteKeySet* remote = remote_of(*source.declared);
    if (remote != nullptr && source.next != kNever && !ca_file_of(*remote).empty()) files.insert({ca_file_of(*remote), {}});
  }
  return files;
}

Result<std::shared_ptr<const net::TrustBundle>> TokenKeys::roots_for(const model::RemoteKeySet& remote) const {
  const std::string file = ca_file_of(remote);
  if (file.empty()) return net::TrustBundle::from_pem({remote.cluster.tls_certificates->trusted_ca.inline_pem()}, net::TlsWorld::Outside).context("TrustedCA");
  if (const auto found = files_->find({file, {}}); found != files_->end()) return found->second.roots;
  if (file == kSystemRoots) return error(Code::NotFound, "this host has no CA certificates; install ca-certificates");
  return error(Code::NotFound, "TrustedCA: {} is not a readable PEM file", file);
}

std::shared_ptr<proxy::KeyRefresh> TokenKeys::make_refresh(const std::string& name) {
  return std::make_shared<proxy::KeyRefresh>([loop = loop_.ref(), run = callbacks_.bind([this, name] { refresh(name); })] { loop.post(run); });
}

void TokenKeys::refresh(const std::string& name) {
  const auto found = sources_.find(name);
  if (found == sources_.end() || found->second.next == kNever) return;
  found->second.refetch = found->second.busy != 0;
  found->second.next = loop_.now();
  schedule();
}

std::vector<TokenKeysFact> TokenKeys::faults() const {
  std::vector<TokenKeysFact> out;
  for (const auto& [name, source] : sources_)
    if (!source.fault.empty()) out.push_back({source.declared->name, source.fault, !source.text.empty(), source.declared->oidc.has_value()});
  return out;
}

void TokenKeys::update(const model::Catalog& catalog, const LocalState& local, const std::shared_ptr<const OutsideTls>& files) {
  use_files(files);
  const bool same = config_ == catalog.config_index() && intentions_ == catalog.intentions_index() && services_ == local.definition_revision();
  if (same) return;
  config_ = catalog.config_index();
  intentions_ = catalog.intentions_index();
  services_ = local.definition_revision();
  const auto entries = catalog.config_entries(model::ConfigKind::JwtProvider);
  if (entries.empty() && sources_.empty()) return;
  const std::set<std::string> wanted = wanted_providers(catalog, local);
  std::set<std::string> present;
  for (const model::ConfigEntry* entry : entries) {
    const std::string name = model::fold_name(entry->name);
    present.insert(name);
    declare(name, sources_[name], catalog.share_config_entry(model::ConfigKind::JwtProvider, name), wanted.contains(name));
  }
  changed_ |= std::erase_if(sources_, [&present](const auto& one) { return !present.contains(one.first); }) != 0;
  const proxy::HeadersByService before = std::exchange(payload_headers_, payload_headers_by_service(catalog, local));
  const proxy::LoginGateways gateways = std::exchange(login_gateways_, login_gateways(catalog));
  if (changed_ || before != payload_headers_ || gateways != login_gateways_) rebuild();
  if (!std::exchange(waited_, true)) {
    waiting_ = std::any_of(sources_.begin(), sources_.end(), [](const auto& one) { return one.second.next != kNever; });
    if (waiting_) patience_.start_after(kFirstKeysTimeMax);
  }
  schedule();
}

void TokenKeys::use_files(const std::shared_ptr<const OutsideTls>& files) {
  if (std::exchange(files_, files) == files) return;
  for (auto& [name, source] : sources_)
    if (source.waited_for_roots && !source.tried && source.busy == 0 && source.next != kNever && roots_for(*remote_of(*source.declared)).ok()) source.next = std::min(source.next, loop_.now());
  schedule();
}

void TokenKeys::declare(const std::string& name, Source& source, const std::shared_ptr<const model::ConfigEntry>& stored, bool wanted) {
  const auto entry = source.stored == stored ? source.declared : with_oidc_defaults(stored);
  const model::LocalKeySet* local = local_of(*entry);
  const bool comes = remote_of(*entry) != nullptr || (local != nullptr && !local->filename.empty());
  if (source.declared != entry) {
    const bool same_keys = source.declared != nullptr && place_of_keys(*source.declared) == place_of_keys(*entry) &&
                           (!entry->oidc || source.declared->issuer == entry->issuer);
    if (!same_keys) source = Source{};
    if (same_keys && source.declared->json_web_key_set != entry->json_web_key_set) {  // fetch now, with the new settings
      source.next = kNever;
      source.fetch.reset();
      source.busy = 0;
    }
    if (comes && !same_keys) source.refresh = make_refresh(name);
    source.stored = stored;
    source.declared = entry;
    // Their text was good before.
    if (auto made = proxy::make_token_provider(entry, source.text, source.refresh, source.oidc); made.ok()) source.provider = std::move(*made);
    changed_ = true;
    if (!same_keys && local != nullptr && !local->jwks.empty()) take(name, source, base64_decode(local->jwks));
  }
  if (!comes || !wanted) {
    source.next = kNever;
    source.fetch.reset();
    source.busy = 0;
  } else if (source.next == kNever && source.busy == 0) {
    source.pause = first_pause(*entry);
    source.next = loop_.now();
  }
}

void TokenKeys::schedule() {
  MonoTime next = kNever;
  for (const auto& [name, source] : sources_)
    if (source.busy == 0) next = std::min(next, source.next);
  timer_.start_at(under_way() < kKeyFetchesMax ? next : kNever);
}

void TokenKeys::work() {
  for (auto& [name, source] : sources_)
    if (source.busy == 0 && source.next <= loop_.now() && under_way() < kKeyFetchesMax) begin(name, source);
  schedule();
}

std::size_t TokenKeys::under_way() const {
  return static_cast<std::size_t>(std::count_if(sources_.begin(), sources_.end(), [](const auto& one) { return one.second.busy != 0; }));
}

void TokenKeys::begin(const std::string& name, Source& source) {
  const std::uint64_t number = source.busy = ++tries_;
  const model::RemoteKeySet* remote = remote_of(*source.declared);
  if (remote == nullptr) {
    disk_.run_latest(name, [path = local_of(*source.declared)->filename] { return read_file(path, ByteCount(kJwksBytesMax)); },
                     [this, name, number](Result<Bytes> text) { got(name, number, std::move(text)); });
    return;
  }
  auto url = net::HttpUrl::parse(remote->uri, net::HttpUrl::Schemes::HttpAndHttps);
  if (url.ok()) return fetch(name, source, std::move(*url), source.declared->oidc ? &TokenKeys::discovered : &TokenKeys::got);
  fail(name, number, url.error());
}

void TokenKeys::fail(const std::string& name, std::uint64_t number, const Error& why) {
  loop_.defer(callbacks_.bind([this, name, number, why] { got(name, number, why); }));
}

void TokenKeys::fetch(const std::string& name, Source& source, net::HttpUrl url, OnFetched then) {
  const auto roots = roots_for(*remote_of(*source.declared));
  if (url.tls && !roots.ok() && !std::exchange(source.waited_for_roots, true)) {  // they are being read
    source.busy = 0;
    source.next = loop_.now() + kFirstKeysTimeMax / 2;
    return;
  }
  if (url.tls && !roots.ok()) return fail(name, source.busy, roots.error());
  const std::uint32_t timeout_ms = remote_of(*source.declared)->request_timeout_ms;
  const MonoTime deadline = loop_.now() + (timeout_ms == 0 ? model::kKeySetTimeDefault : Duration(milliseconds(timeout_ms)));
  auto options = net::provider_call(std::move(url), roots.ok() ? *roots : nullptr, deadline, kJwksBytesMax);
  source.fetch = std::make_unique<net::DocumentFetch>(loop_, std::move(options), [this, name, number = source.busy, then](Result<std::string> text) { (this->*then)(name, number, std::move(text)); });
}

// A source that is changed or removed cancels its fetch.
void TokenKeys::discovered(const std::string& name, std::uint64_t number, Result<std::string> text) {
  Source& source = sources_.at(name);
  auto keys_url = text.ok() ? take_metadata(source, *text) : text.error();
  if (!keys_url.ok()) return got(name, number, std::move(keys_url).error().context("while fetching {}", remote_of(*source.declared)->uri));
  loop_.destroy_later(std::move(source.fetch));
  fetch(name, source, std::move(*keys_url), &TokenKeys::got);
  schedule();
}

// Returns the URL of the keys.
Result<net::HttpUrl> TokenKeys::take_metadata(Source& source, const std::string& text) {
  MESH_TRY(metadata, net::parse_oidc_discovery(text, source.declared->issuer));
  if (metadata.issuer != source.declared->issuer) return error(Code::Invalid, "the provider's tokens name {}; use exactly that as Issuer", metadata.issuer);
  MESH_TRY(token_url, net::oidc_url(metadata.token_url));
  const auto roots = roots_for(*remote_of(*source.declared));
  const proxy::OidcEndpoints next{metadata, std::move(token_url), roots.ok() ? *roots : nullptr};
  if (source.oidc == nullptr || source.oidc->metadata != metadata || !same_roots(source.oidc->roots.get(), next.roots.get())) {
    source.oidc = std::make_shared<const proxy::OidcEndpoints>(next);
    MESH_TRY(provider, proxy::make_token_provider(source.declared, source.text, source.refresh, source.oidc));
    source.provider = std::move(provider);
    changed_ = true;
  }
  return net::oidc_url(metadata.jwks_url);
}

void TokenKeys::got(const std::string& name, std::uint64_t number, Result<std::string> text) {
  const auto found = sources_.find(name);
  if (found == sources_.end() || found->second.busy != number) return;  // it is not wanted any more
  Source& source = found->second;
  source.busy = 0;
  const Duration max_age = source.fetch ? source.fetch->max_age() : Duration{};
  if (source.fetch) loop_.destroy_later(std::move(source.fetch));
  take(name, source, std::move(text));
  fetches_.with({source.declared->name, source.fault.empty() ? "good" : "failed"}).add();
  // Not all hosts at once.
  const Duration after = source.fault.empty() ? keep_for(*source.declared, max_age) : std::exchange(source.pause, std::min(2 * source.pause, last_pause(*source.declared)));
  if (source.fault.empty()) source.pause = first_pause(*source.declared);
  source.next = loop_.now() + rng_.between(after * 9 / 10, after);
  const bool changed = changed_;
  if (std::exchange(source.refetch, false)) source.next = loop_.now();
  else if (!changed) source.refresh->abandon();
  if (changed) rebuild();
  schedule();
  const bool all_tried = std::all_of(sources_.begin(), sources_.end(), [](const auto& one) { return one.second.next == kNever || one.second.tried; });
  if (waiting_ && all_tried) end_wait();
  else if (changed && !waiting_) on_change_();
}

// What cannot be used leaves in force what was there.
void TokenKeys::take(const std::string& name, Source& source, Result<std::string> text) {
  source.tried = true;
  std::string fault;
  if (!text.ok()) {
    fault = text.error().message;
  } else if (*text != source.text) {
    auto made = text->empty() ? Result<std::shared_ptr<const proxy::TokenProvider>>(error(Code::Invalid, "the key set is empty")) : proxy::make_token_provider(source.declared, *text, source.refresh, source.oidc);
    if (made.ok()) {
      source.text = std::move(*text);
      source.provider = std::move(*made);
      changed_ = true;
      if (!source.provider->faults.empty() || source.provider->keys.size() == 0)
        LOG_WARN("skipped some jwt-provider keys", {"provider", name}, {"why", fmt::format("{}", fmt::join(source.provider->faults, "; "))}, {"left", source.provider->keys.size()});
    } else {
      fault = made.error().message;
    }
  }
  const std::string before = std::exchange(source.fault, model::with_masked_urls(fault));
  if (!source.fault.empty() && source.fault != before)
    LOG_WARN("cannot load jwt-provider keys", {"provider", name}, {"why", source.fault}, {"meanwhile", source.text.empty() ? "requests that require its tokens are rejected" : "using the previous keys"});
  else if (source.fault.empty() && !before.empty())
    LOG_INFO("loaded jwt-provider keys", {"provider", name});
}

void TokenKeys::end_wait() {
  patience_.stop();
  if (std::exchange(waiting_, false)) on_change_();
}

void TokenKeys::rebuild() {
  changed_ = false;
  auto next = std::make_shared<proxy::TokenProviders>();
  for (const auto& [name, source] : sources_) {
    next->by_name.emplace(name, source.provider);
    if (source.declared->forwarding) next->payload_headers.push_back(source.declared->forwarding->header_name);
    for (const model::JwtLocation& location : source.provider->locations)
      if (location.header) next->token_headers.push_back(location.header->name);
  }
  next->service_payload_headers = payload_headers_;
  next->login_gateways = login_gateways_;
  providers_ = std::move(next);
}

}  // namespace mesh::agent
