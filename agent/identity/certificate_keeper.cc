#include "agent/identity/certificate_keeper.h"

#include <algorithm>
#include <limits>

#include "agent/identity/join.h"
#include "agent/identity/service_file.h"
#include "agent/proxy/transport/peer.h"
#include "agent/proxy_config/proxy_feed.h"
#include "base/clock.h"
#include "base/telemetry/log.h"
#include "model/identity/ca_config.h"
#include "model/routing/gateway.h"
#include "model/names.h"
#include "net/loop/callback_scope.h"
#include "net/loop/work_queue.h"
#include "net/crypto/crypto.h"
#include "net/loop/loop.h"
#include "net/tls/certificate.h"

namespace mesh::agent {
namespace {

constexpr std::string_view kNode{};  // subject
constexpr Duration kRenewalServerTimeMax = seconds(3);
constexpr std::size_t kReplacedRootsMax = 8;  // remembered, for connections that outlive them
constexpr std::string_view kUselessWords =
    "no server accepts or renews this host's certificate (if this persists, run 'meshctl leave --force' "
    "here and join again with a new token)";
constexpr std::size_t kCertificateSeriesMax = 2 * kLocalServicesMax + 1;  // own services, a gateway's, and the node
constexpr Duration kLookWhileAway = seconds(5);  // whether servers refuse us
constexpr Duration kClockOff = minutes(10);  // this host's may be so far behind the servers'

double unix_seconds(WallTime time) { return std::chrono::duration<double>(time.time_since_epoch()).count(); }

struct MadeRequest {
  std::string key_pem;
  Bytes csr;
};

// An empty key: a new one.
Result<MadeRequest> make_request(std::string key_pem) {
  if (key_pem.empty()) key_pem = net::make_key_pem();
  MESH_TRY(csr, net::make_csr(key_pem));
  return MadeRequest{std::move(key_pem), std::move(csr)};
}

}  // namespace

// One certificate on its way: make_request, sign, keep. The answer comes once, through the keeper.
class CertificateKeeper::Order {
 public:
  Order(CertificateKeeper& keeper, std::string subject) : keeper_(keeper), subject_(std::move(subject)) {}
  ~Order() { stop_.request_stop(); }  // the keeper's destructor waits for a Join call
  Order(const Order&) = delete;
  Order& operator=(const Order&) = delete;

  void start() {
    if (subject_ == kNode && keeper_.needs_join()) return renew_expired();
    const std::string key = subject_ == kNode ? keeper_.options_.node.key_pem : std::string();
    keeper_.cpu_.run([key] { return make_request(key); },
                     callbacks_.bind([this](Result<MadeRequest> made) { sign(std::move(made)); }));
  }

  // Nothing is called from here on, also not what is posted already.
  void cancel() { callbacks_.cancel(); }

 private:
  // The channel cannot be used with it: over the Join call, which knows the node by its key. It rewrites the node's files,
  // so it takes its turn among the keeper's other writes.
  void renew_expired() {
    keeper_.writer_.forget(keeper_.file_of(subject_).path);
    keeper_.disk_.run([renew = keeper_.options_.renew, files = keeper_.options_.files, more = keeper_.server_candidates_,
                       stop = stop_.get_token()] { return renew(files, more, stop); },
                      callbacks_.bind([this](Loaded renewed) { on_renewed(std::move(renewed)); }));
  }

  void on_renewed(Loaded renewed) {
    if (!renewed.ok() && must_join_again(renewed.error())) return finish(std::move(renewed).context("{}", kUselessWords));
    if (!renewed.ok() || !has_expired_ca(*keeper_.trust_)) return finish(std::move(renewed));
    // The catalog cannot bring the new root, because the channel rejects an expired CA. The Join call has saved it.
    keeper_.disk_.run([files = keeper_.options_.files] { return files.read(); },
                      callbacks_.bind([this](Result<NodeIdentity> node) {
                        if (!node.ok()) return finish(std::move(node).error());
                        if (has_expired_ca(*keeper_.trust_)) keeper_.trust_ = node->trust;
                        finish(node->identity);
                      }));
  }

  // Servers that are down, or have no leader or valid certificate yet, are no reason to delete this host's state.
  [[nodiscard]] bool must_join_again(const Error& why) const {
    if (why.code == Code::Denied) return true;
    return !keeper_.options_.own_server && why.cause == ErrorCause::UntrustedIssuer;
  }

  void sign(Result<MadeRequest> made) {
    if (!made.ok()) return finish(std::move(made).error());
    key_pem_ = std::move(made->key_pem);
    model::SignRequest request;
    request.service = subject_;
    request.csr = std::move(made->csr);
    request.on_demand = keeper_.reserved_.contains(subject_);
    request.node_id = model::NodeId(keeper_.options_.node.record.node_id);
    keeper_.servers_.sign(std::move(request), keeper_.loop_.now() + kSignTimeout,
                          callbacks_.bind([this](Result<model::SignResponse> response) { keep(std::move(response)); }));
  }

  void keep(Result<model::SignResponse> response) {
    if (!response.ok()) return finish(std::move(response).error());
    response_ = std::move(response).value();
    NewIdentity made{.chain_pem = response_.certificate, .key_pem = std::move(key_pem_), .root_pems = {}};
    for (const model::CaRoot& root : response_.roots) made.root_pems.push_back(root.certificate);
    keeper_.cpu_.run([file = keeper_.file_of(subject_), made = std::move(made)] { return check_identity(file, made); },
                     callbacks_.bind([this](Result<CheckedIdentity> checked) { save(std::move(checked)); }));
  }

  void save(Result<CheckedIdentity> checked) {
    if (!checked.ok()) return finish(std::move(checked).error());
    keeper_.writer_.save(keeper_.file_of(subject_).path, std::move(checked->text));
    finish(std::move(checked->identity));
  }

  // The keeper takes this order out of its list.
  void finish(Loaded result) { keeper_.on_ordered(subject_, std::move(result), response_); }

  CertificateKeeper& keeper_;
  std::string subject_;
  std::string key_pem_;
  model::SignResponse response_;
  std::stop_source stop_;
  net::CallbackScope callbacks_;
};

CertificateKeeper::CertificateKeeper(net::Loop& loop, net::RpcChannel& channel, MetricRegistry& metrics, Rng rng, Options options)
    : loop_(loop),
      channel_(channel),
      cpu_(loop.ref(), net::WorkerPool::cpu(), {.window = kAsksMax}),
      disk_(loop.ref(), net::WorkerPool::blocking()),
      writer_(loop, disk_),
      options_(std::move(options)),
      servers_(loop, channel, rng.fork()),
      plan_(rng.fork()),
      trust_(options_.node.trust),
      local_revision_(std::numeric_limits<std::uint64_t>::max()),
      requests_(metrics.counter({.name = "meshd_certificate_requests_total", .help = "Certificate signing requests sent."})),
      failures_(metrics.counter({.name = "meshd_certificate_failures_total",
                                 .help = "Failed certificate signing requests. They are retried."})),
      issued_at_(metrics.gauges({.name = "meshd_certificate_valid_from_seconds",
                                 .help = "Unix time at which the certificate becomes valid. The service label is empty for the node certificate.",
                                 .labels = {"service"}, .series_max = kCertificateSeriesMax})),
      expires_at_(metrics.gauges({.name = "meshd_certificate_expires_seconds",
                                  .help = "Unix time at which the certificate expires. The service label is empty for the node certificate.",
                                  .labels = {"service"}, .series_max = kCertificateSeriesMax})),
      authority_expires_at_(metrics.gauge({"meshd_ca_expires_seconds", "Unix time at which the mesh CA certificate expires."})),
      timer_(loop, [this] { on_timer(); }),
      grace_timer_(loop, [this] { on_grace_timer(); }),
      save_timer_(loop, [this] { retry_saves(); }) {
  for (const net::CertificateInfo& root : trust_->roots()) note_authority_end(std::max(authority_ends_, root.not_after));
  entries_[std::string(kNode)];
  hold(std::string(kNode), options_.node.identity);
  grace_ = grace_by_node_leaf();
  publish();
  publish_due_ = false;
}

CertificateKeeper::~CertificateKeeper() = default;

Result<std::shared_ptr<const net::TlsIdentity>> renew_by_join(const NodeFiles& files, const std::vector<std::string>& candidates,
                                                              const std::stop_token& stop) {
  MESH_TRY(renewed, renew_node(files, kRenewalServerTimeMax, candidates, stop));
  MESH_TRY(node, files.read());
  return node.identity;
}

// Servers refuse it: it has expired, or its root is trusted no more.
bool CertificateKeeper::node_is_useless() const {
  const net::CertificateInfo& leaf = entries_.find(std::string(kNode))->second.identity->leaf();
  // A server's local channel is never refused, so only the date shows that the other servers reject it.
  const bool premature = options_.own_server && wall_now() < leaf.not_before;
  return premature || leaf.not_after <= wall_now() || channel_.refused();
}

bool CertificateKeeper::needs_join() {
  if (!node_is_useless()) return false;
  return !options_.own_server || !std::exchange(own_server_next_, !own_server_next_);
}

// While servers sign, `since` stays in the future, and no leaf is covered.
net::Grace CertificateKeeper::grace_by_node_leaf() const {
  const net::CertificateInfo& own = entries_.find(std::string(kNode))->second.identity->leaf();
  return {.since = own.not_before + kRenewalOverdue, .length = options_.grace};
}

void CertificateKeeper::on_grace_timer() {
  grace_ = grace_by_node_leaf();
  changed();
}

TwoClocks CertificateKeeper::now() const { return {.mono = loop_.now(), .wall = wall_now(), .ahead = clock_ahead_}; }

std::string CertificateKeeper::uri_of(const std::string& subject) const {
  if (subject == kNode) return node_spiffe_id(options_.node.record).uri();
  model::SpiffeId id;
  id.kind = model::SpiffeId::Kind::Service;
  id.trust_domain = trust_domain_of(options_.node.record);
  id.datacenter = options_.node.record.datacenter;
  id.name = subject;
  return id.uri();
}

IdentityFile CertificateKeeper::file_of(const std::string& subject) const {
  const NodeFiles& files = options_.files;
  return {.path = subject == kNode ? files.certificate_path() : files.service_path(subject), .uri = uri_of(subject), .with_key = subject != kNode};
}

// --- what is wanted

void CertificateKeeper::update(const AgentView& view) {
  for (const model::CaRoot* root : view.catalog.roots())
    if (root->active) note_authority_end(root->not_after);
  connected_ = view.connected;
  clock_ahead_ = connected_ ? view.clock_ahead.value_or(Duration{}) : Duration{};
  // Roots first, because stored certificates are verified against them.
  if (view.connected || has_newer_roots(view.catalog)) take_roots(view);
  if (view.local.definition_revision() != local_revision_) take_services(view);
  if (view.connected) {
    take_placement(view);
    take_gateway_hosts(view);
    take_leaf_ttl(view);
    take_revocations(view);
    take_server_rows(view);
  }
  look_after_refusal();
  arm();
}

void CertificateKeeper::contribute(ProxyFeedInput& input, proxy::SourcedParts&) const { input.identities = published_; }

void CertificateKeeper::add_facts(DoctorFacts& facts) const {
  facts.certificates = certificates();
  facts.authority_ends = authority_ends_;
}

void CertificateKeeper::note_authority_end(WallTime end) {
  authority_ends_ = end;
  authority_expires_at_.set(unix_seconds(end));
}

void CertificateKeeper::look_after_refusal() {
  if (!connected_ && channel_.refused()) plan_.renew_within(now(), kNode, {});
}

void CertificateKeeper::take_services(const AgentView& view) {
  const bool first = local_revision_ == std::numeric_limits<std::uint64_t>::max();
  local_revision_ = view.local.definition_revision();
  std::set<std::string> wanted;
  for (const auto& [id, service] : view.local.services()) {
    if (model::is_mesh_name(service.instance.name, service.direct != nullptr || service.instance.connect->native)) wanted.insert(model::fold_name(service.instance.name));
  }
  reserved_.clear();
  for (const LocalService& reservation : view.local.reservations())
    if (reservation.has_process_rule() && model::is_mesh_name(reservation.instance.name)) reserved_.insert(model::fold_name(reservation.instance.name));
  wanted.insert(reserved_.begin(), reserved_.end());
  std::vector<std::string> gone;
  for (const auto& [subject, entry] : entries_) {
    if (subject != kNode && !wanted.contains(subject)) gone.push_back(subject);
  }
  for (const std::string& service : gone) drop(service);
  for (const std::string& service : wanted) add(service);
  if (first) load(std::move(wanted));
}

void CertificateKeeper::add(const std::string& service) {
  if (!entries_.try_emplace(service).second) return;
  config_index_.reset();  // it may be a gateway
  unplaced_.insert(service);
}

// Also removes the files of services that went while the agent was not running, so a service that is added later has none.
void CertificateKeeper::load(std::set<std::string> services) {
  std::map<std::string, IdentityFile> files;
  for (const std::string& service : services) {
    files[service] = file_of(service);
    writer_.adopt(files[service].path);
    entries_[service].loading = true;
  }
  unplaced_.clear();
  loading_ = !services.empty();
  auto read_all = [files = std::move(files), trust = trust_, wall = wall_now(), grace = grace_] {
    std::map<std::string, Loaded> read;
    for (const auto& [service, file] : files) read.emplace(service, read_identity(file, *trust, wall, grace));
    return read;
  };
  disk_.run(std::move(read_all), [this](std::map<std::string, Loaded> read) {
    for (auto& [service, loaded] : read) on_loaded(service, std::move(loaded));
    if (std::exchange(loading_, false)) changed();
  });
  disk_.run([folder = options_.files.service_folder(), keep = std::move(services)] { return remove_other_identities(folder, keep); },
            [](const Status& status) {
              if (!status.ok()) LOG_WARN("old certificates could not be removed", {"why", status.error()});
            });
}

void CertificateKeeper::on_loaded(const std::string& service, Loaded loaded) {
  const auto found = entries_.find(service);
  if (found == entries_.end() || !std::exchange(found->second.loading, false)) return;  // gone meanwhile
  if (loaded.ok()) return hold(service, std::move(loaded).value());
  if (loaded.error().code != Code::NotFound)
    LOG_WARN("stored certificate is unusable; requesting a new one", {"service", service}, {"why", loaded.error()});
  unplaced_.insert(service);
}

void CertificateKeeper::drop(const std::string& service) {
  const bool published = entries_.find(service)->second.identity != nullptr;
  entries_.erase(service);
  unplaced_.erase(service);
  plan_.drop(service);
  if (const auto order = orders_.find(service); order != orders_.end()) {
    order->second->cancel();
    loop_.destroy_later(std::move(order->second));
    orders_.erase(order);
  }
  issued_at_.remove({service});
  expires_at_.remove({service});
  writer_.remove(options_.files.service_path(service));
  if (published) changed();
}

// Servers sign what the catalog shows on this node.
void CertificateKeeper::take_placement(const AgentView& view) {
  if (unplaced_.empty()) return;
  for (const std::string& service : reserved_)
    if (unplaced_.erase(service) > 0) plan_.want(service);
  for (const auto& [id, local] : view.local.services()) {
    if (!local.link) continue;  // the others are placed by a terminating-gateway entry
    const std::string service = model::fold_name(local.instance.name);
    if (unplaced_.erase(service) > 0) plan_.want(service);
  }
  for (const model::ServiceInstance* instance : view.catalog.instances_on(options_.node.record.node_id)) {
    const std::string service = model::fold_name(instance->name);
    if (unplaced_.erase(service) > 0) plan_.want(service);
  }
}

void CertificateKeeper::take_gateway_hosts(const AgentView& view) {
  if (std::exchange(config_index_, view.catalog.config_index()) == view.catalog.config_index()) return;
  for (auto& [subject, entry] : entries_) {
    entry.hosts = model::gateway_host_names(view.catalog, subject);
    renew_for_hosts(subject, entry);
  }
}

// Where they were asked for already, the server that signed knew others: then not at once.
void CertificateKeeper::renew_for_hosts(const std::string& subject, const Entry& entry) {
  if (entry.identity == nullptr || !entry.hosts) return;
  std::vector<std::string> named = entry.identity->leaf().dns_names;
  std::erase_if(named, [ours = trust_domain_of(options_.node.record)](const std::string& name) { return name.ends_with(ours); });
  if (named != *entry.hosts) entry.hosts == entry.ordered_hosts ? plan_.renew_within(now(), subject, {}) : plan_.renew_now(now(), subject);
}

void CertificateKeeper::take_leaf_ttl(const AgentView& view) {
  const Duration ttl = view.catalog.settings().leaf_ttl;
  if (std::exchange(leaf_ttl_, ttl) == ttl) return;
  renewal_spread_ = kRootChangePerNode * static_cast<int>(view.catalog.node_count());
  for (const auto& [subject, entry] : entries_) hurry(subject, entry);
}

void CertificateKeeper::take_revocations(const AgentView& view) {
  const std::uint64_t index = view.catalog.revocations_index();
  if (std::exchange(revocations_index_, index) == index) return;
  revocations_ = view.catalog.revocations();
  for (const auto& [subject, entry] : entries_) renew_if_revoked(subject, entry);
}

void CertificateKeeper::renew_if_revoked(const std::string& subject, const Entry& entry) {
  if (entry.identity == nullptr || revocations_.find(entry.identity->leaf().serial) == nullptr) return;
  LOG_WARN("certificate revoked; replacing its key", {"service", subject}, {"serial", entry.identity->leaf().serial});
  plan_.renew_now(now(), subject);
}

// The roots file lags the cached catalog after a crash or on a full disk. It can also be ahead, although its index is
// lower, because a Join call brings roots without an index. The dates of the roots tell the two cases apart.
bool CertificateKeeper::has_newer_roots(const model::Catalog& cached) const {
  const std::uint64_t saved_index = options_.node.roots.index;
  if (saved_index == 0 || cached.index() <= saved_index || cached.roots_index() == roots_index_) return false;
  const auto roots = cached.roots();
  if (roots.empty() || trust_->roots().empty()) return false;
  const auto [first, last] = std::ranges::minmax_element(roots, {}, &model::CaRoot::not_before);
  const auto [saved_first, saved_last] = std::ranges::minmax_element(trust_->roots(), {}, &net::CertificateInfo::not_before);
  return (*first)->not_before >= saved_first->not_before && (*last)->not_before >= saved_last->not_before;
}

void CertificateKeeper::take_roots(const AgentView& view) {
  if (view.catalog.roots_index() == roots_index_ || view.catalog.roots().empty()) return;
  RootsNote& note = options_.node.roots;
  const std::uint64_t generation = view.catalog.cluster() == nullptr ? 0 : view.catalog.cluster()->generation;
  // A server that is behind may still trust what was revoked.
  if (std::pair(generation, view.catalog.index()) < std::pair(note.generation, note.index)) return;
  roots_index_ = view.catalog.roots_index();
  std::vector<model::CaRoot> roots;
  std::vector<std::string> pems;
  for (const model::CaRoot* root : view.catalog.roots()) {
    roots.push_back(*root);
    pems.push_back(root->certificate);
  }
  auto trust = net::TrustBundle::from_pem(pems);
  if (!trust.ok()) {
    LOG_ERROR("cannot parse the CA roots in the catalog; still trusting the previous roots", {"why", trust.error()});
    return;
  }
  trust_ = std::move(trust).value();
  note.generation = generation;
  note.index = view.catalog.index();
  plan_.retry_failed(now());
  replace_root(view);
  note_replaced_roots(view);
  save("trusted CA roots", [files = options_.files, roots = std::move(roots), note] { return files.write_roots(roots, note); });
  changed();
}

void CertificateKeeper::replace_root(const AgentView& view) {
  const auto roots = view.catalog.roots();  // in the order of trust_->roots()
  const auto signing = std::find_if(roots.begin(), roots.end(), [](const model::CaRoot* root) { return root->active; });
  if (signing == roots.end()) return;
  signing_ = trust_->roots()[static_cast<std::size_t>(signing - roots.begin())].subject;
  renewal_spread_ = kRootChangePerNode * static_cast<int>(view.catalog.node_count());
  for (const auto& [subject, entry] : entries_) hurry(subject, entry);
}

// One that goes before its time was revoked, and is forgotten. Of the others open connections stay.
void CertificateKeeper::note_replaced_roots(const AgentView& view) {
  ListOf<ReplacedRoot>& replaced = options_.node.roots.replaced;
  std::erase_if(replaced, [this](const ReplacedRoot& each) {
    return proxy::has_root(*trust_, each.key_hash) || each.trusted_until > wall_now() + kClockOff;
  });
  const auto roots = view.catalog.roots();
  for (std::size_t i = 0; i < roots.size(); ++i) {
    if (!roots[i]->trusted_until) continue;
    ReplacedRoot& root = replaced.emplace_back();
    root.key_hash = trust_->roots()[i].key_hash;
    root.trusted_until = *roots[i]->trusted_until;
  }
  if (replaced.size() > kReplacedRootsMax) replaced.erase(replaced.begin(), replaced.end() - std::ptrdiff_t{kReplacedRootsMax});
}

// Its name tells which root signed it: servers see to it that a new root has a new name.
void CertificateKeeper::hurry(const std::string& subject, const Entry& entry) {
  if (entry.identity == nullptr) return;
  const net::CertificateInfo& leaf = entry.identity->leaf();
  const bool old_root = !signing_.empty() && leaf.issuer != signing_;
  const bool too_long = subject != kNode && model::exceeds_leaf_ttl(leaf.not_before, leaf.not_after, leaf_ttl_);
  if (old_root || too_long) plan_.renew_within(now(), subject, renewal_spread_);
}

// Where the servers are, as the catalog says; kept for a start without any.
void CertificateKeeper::take_server_rows(const AgentView& view) {
  if (view.catalog.servers_index() == servers_index_) return;
  servers_index_ = view.catalog.servers_index();
  std::vector<std::string> servers;
  for (const model::Server* server : view.catalog.servers()) {
    if (!server->address.empty()) servers.push_back(server->address);
  }
  take_servers(servers);
}

// --- asking

void CertificateKeeper::on_timer() {
  look_after_refusal();
  for (const std::string& subject : plan_.take_due(now())) order(subject);
  const bool due = loop_.now() >= publish_time();
  if (due) publish_due_ = false;
  arm();
  if (!due) return;
  publish();
  options_.on_change(published_);
}

// What was changed is published from the timer: never from inside update(), and once for what changes together.
void CertificateKeeper::arm() {
  MonoTime next = std::min(publish_time(), plan_.next_deadline(now()));
  if (!connected_) next = std::min(next, loop_.now() + kLookWhileAway);
  timer_.start_at(next);
}

// Publishing copies every identity, so a long run of new certificates is published in groups.
MonoTime CertificateKeeper::publish_time() const {
  if (!publish_due_) return kNever;
  return orders_.size() < kAsksMax - 1 ? MonoTime{} : published_at_ + kIdentitiesPublishPause;
}

void CertificateKeeper::order(const std::string& subject) {
  requests_.add();
  Entry& entry = entries_.find(subject)->second;
  entry.ordered_hosts = entry.hosts;
  Order& order = *(orders_[subject] = std::make_unique<Order>(*this, subject));
  order.start();
}

void CertificateKeeper::on_ordered(const std::string& subject, Loaded result, const model::SignResponse& response) {
  const auto order = orders_.find(subject);
  if (result.ok()) {
    LOG_INFO("certificate received", {"service", subject}, {"serial", (*result)->leaf().serial},
             {"expires_in", (*result)->leaf().not_after - wall_now()});
    take_servers(response.servers);
    if (subject == kNode && !entries_.find(subject)->second.failure.empty()) plan_.retry_failed(now());
    if (subject == kNode && options_.grace > Duration{}) grace_timer_.start_after(kGraceAfterRenewal);
    hold(subject, std::move(result).value());
    changed();
  } else {
    failures_.add();
    Entry& entry = entries_.find(subject)->second;
    entry.failure = result.error().message;
    const auto& held = entry.identity;
    LOG_WARN("certificate request failed; retrying", {"service", subject}, {"why", result.error()},
             {"present_one_expires_in", held == nullptr ? Duration{} : held->leaf().not_after - wall_now()});
    plan_.on_failed(now(), subject);
    arm();
  }
  loop_.destroy_later(std::move(order->second));
  orders_.erase(order);
}

// Retried until it succeeds, because the renewal of an expired certificate reads these files.
void CertificateKeeper::save(const std::string& what, std::function<Status()> write) {
  unsaved_[what] = std::make_shared<const std::function<Status()>>(std::move(write));
  start_save(what);
}

void CertificateKeeper::start_save(const std::string& what) {
  const auto write = unsaved_[what];
  disk_.run_latest(what, [write] { return (*write)(); }, [this, what, write](const Status& status) {
    if (unsaved_[what] != write) return;  // a newer version follows
    if (status.ok()) {
      unsaved_[what] = nullptr;
      return save_backoff_.reset();
    }
    if (!save_backoff_.is_failing()) LOG_WARN("cannot save a file of this node; retrying", {"file", what}, {"why", status.error()});
    save_timer_.start_after(save_backoff_.next());
  });
}

void CertificateKeeper::retry_saves() {
  for (const auto& [what, write] : unsaved_)
    if (write != nullptr) start_save(what);
}

void CertificateKeeper::take_servers(const std::vector<std::string>& servers) {
  NodeRecord& record = options_.node.record;
  if (servers.empty() || servers == record.servers) return;
  record.servers = servers;
  save("node record", [files = options_.files, record] { return files.write_record(record); });
  if (options_.on_servers) options_.on_servers(record.servers);
}

void CertificateKeeper::set_allowed_services(std::vector<std::string> patterns) {
  NodeRecord& record = options_.node.record;
  record.services = std::move(patterns);
  save("node record", [files = options_.files, record] { return files.write_record(record); });
}

void CertificateKeeper::hold(const std::string& subject, std::shared_ptr<const net::TlsIdentity> identity) {
  const net::CertificateInfo& leaf = identity->leaf();
  plan_.on_certificate(now(), subject, {.not_before = leaf.not_before, .not_after = leaf.not_after});
  issued_at_.with({subject}).set(unix_seconds(leaf.not_before));
  expires_at_.with({subject}).set(unix_seconds(leaf.not_after));
  Entry& entry = entries_.find(subject)->second;
  entry.failure.clear();
  entry.identity = std::move(identity);
  renew_if_revoked(subject, entry);
  renew_for_hosts(subject, entry);
  hurry(subject, entry);
}

std::vector<CertificateFact> CertificateKeeper::certificates() const {
  std::vector<CertificateFact> out;
  for (const auto& [subject, entry] : entries_) {
    CertificateFact& fact = out.emplace_back();
    fact.service = subject;
    fact.failure = entry.failure;
    if (entry.identity == nullptr) continue;
    fact.not_before = entry.identity->leaf().not_before;
    fact.not_after = entry.identity->leaf().not_after;
  }
  return out;
}

void CertificateKeeper::changed() {
  publish_due_ = true;
  arm();
}

void CertificateKeeper::publish() {
  auto next = std::make_shared<proxy::Identities>();
  next->trust = trust_;
  next->grace = grace_;
  for (const ReplacedRoot& each : options_.node.roots.replaced)
    if (!proxy::has_root(*trust_, each.key_hash)) next->ended_roots.push_back(each.key_hash);
  for (const auto& [subject, entry] : entries_) {
    if (entry.identity == nullptr) continue;
    if (subject == kNode) next->node = entry.identity;
    else next->services[subject] = entry.identity;
  }
  published_ = std::move(next);
  published_at_ = loop_.now();
}

}  // namespace mesh::agent
