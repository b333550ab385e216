#include "agent/agent.h"

#include <fmt/ranges.h>

#include <algorithm>

#include "agent/checks/alias.h"
#include "agent/claims/admission.h"
#include "agent/identity/join.h"
#include "base/clock.h"
#include "base/os/file.h"
#include "base/telemetry/log.h"
#include "model/config/host_markers.h"
#include "model/names.h"
#include "model/identity/token.h"
#include "model/releases.h"
#include "model/service/consul_proxy.h"
#include "net/socket/namespace_sockets.h"

namespace mesh::agent {

constexpr const char* kRemovedMarker = "/cache/removed";

namespace {

// A sidecar's target can be a listener that 0.1.0 neither exposed nor gave the service's identity. Call this
// after adding services and before publishing them.
void drop_legacy_sidecar_targets(const AgentOptions& options, LocalState& local) {
  if (!options.legacy_sidecars) return;
  const auto endpoint = [](const model::ServiceInstance& row) {
    return fmt::format("{}:{}", row.address.empty() ? "127.0.0.1" : row.address, row.port);
  };
  std::vector<LocalService> changed;
  for (const auto& [id, service] : local.services()) {
    if (!service.sidecar_target || service.in_namespace) continue;
    changed.emplace_back(service).sidecar_target.reset();
    const std::string target = endpoint(service.dialled());
    if (target == endpoint(service.instance)) continue;
    const std::string remedy = fmt::format("create {}, restart the agent and repeat any API registration",
                                           model::consul_rules_path(options.data_dir));
    LOG_WARN("ignored the sidecar's local service address and port", {"service", id}, {"ignored", target},
             {"as_in_release", model::last_release_without(model::kConsulRulesLevel)}, {"try", remedy});
  }
  local = local.with_services(changed, local.revision());
}

// The ID alone proves nothing, because any client can choose one that has the same alias. An allocation's checks
// use its host ports.
std::optional<net::IpAddress> container_alias_of(const LocalState& local, const model::CheckDefinition& check) {
  const LocalService* service = local.services().find(check.service_id);
  if (service == nullptr || !service->container || !service->in_namespace) return std::nullopt;
  return net::namespace_alias(service->instance.id);
}

}  // namespace

Agent::Agent(net::Loop& loop, net::RpcChannel& channel, Rng rng, const AgentOptions& options, OnView on_view)
    : loop_(loop),
      options_(options),
      on_view_(std::move(on_view)),
      local_(options.node),
      servers_(loop, channel, rng.fork()),
      link_({loop, channel, servers_, options.shared_catalog}, rng.fork(), local_, [this] { catalog_changed(); }),
      checks_(loop, rng.fork(),
              {.on_result = [this](const std::string& id, model::CheckStatus status,
                                   std::string_view output) { check_result(id, status, output); },
               .on_expired = [this](const model::CheckDefinition& check) { check_expired(check); },
               .scripts = options.scripts,
               .script_socket = options.script_socket,
               .may_hold = [this](const model::CheckDefinition& check) { return may_hold(check); },
               .namespace_of = [this](const model::CheckDefinition& check) { return container_alias_of(local_, check); },
               .may_probe = [this](const std::string& id, const net::Address& target) { return probe_guard_.check(*view_, options_.snapshot().get(), id, target); },
               .sockets = {[this](const std::string& id, const std::string& path) { return socket_guard_.check_target(options_.snapshot().get(), id, path); },
                           [this](const std::string& id, const std::string& bound) { return socket_guard_.check(options_.snapshot().get(), id, bound); }},
               .on_slow = options.on_slow_check}),
      external_(loop, servers_, rng.fork(), options.node),
      rollout_(loop, servers_),
      metrics_(options.metrics),
      waiter_timer_(loop, [this] { refresh(); }),
      status_(loop, servers_, rng.fork(), [this](const StatusSample* sample) { take_status(sample); }),
      listener_timer_(loop, [this] { follow_listeners(); }) {
  local_.configure_sidecars(options_.sidecars);
  if (!options_.data_dir.empty()) disk_ = std::make_unique<net::WorkQueue>(loop_.ref(), net::WorkerPool::blocking());
  publish();
}

Agent::~Agent() {
  if (store_) store_->flush(local_);
  if (cache_) cache_->flush();
}

Status Agent::start(const std::vector<model::ServiceDefinition>& services, const std::vector<model::CheckDefinition>& checks,
                    const std::vector<model::ServiceDefinition>& settings) {
  MESH_TRY(configured, apply_local_config({local_, {}}, services, checks, servers_now(), settings));
  local_ = std::move(configured.state);
  drop_legacy_sidecar_targets(options_, local_);
  own_checks_ = std::move(configured.check_ids);
  if (disk_) restore();
  if (local_.has_sidecar_port_conflict()) {  // a configured sidecar was assigned the port of a restored one
    MESH_TRY(reassigned, prepare_reload(services, checks, settings));
    local_ = std::move(reassigned.state);
    drop_legacy_sidecar_targets(options_, local_);
  }
  for (const auto& [id, service] : local_.services()) {
    if (service.direct) listener_grace_end_ = loop_.now() + kListenerReportGrace;
    if (service.draining) drain_deadlines_[id] = loop_.now() + kAllocationDrainMax;
  }
  if (listener_grace_end_ != MonoTime{}) listener_timer_.start_at(listener_grace_end_);
  started_ = true;
  leave_out_forbidden();
  local_changed();
  link_.start();
  status_.follow(link_.replica().news());
  status_.start();
  return {};
}

// Here and at registration, since the servers refuse a whole write for one service in it.
Status Agent::check_allowed(const std::string& service, const model::ServiceProxy& proxy) const {
  if (!proxy.service.empty()) MESH_TRY_STATUS(check_allowed(proxy.service, {}));
  if (options_.services_allowed.empty() || model::service_allowed(options_.services_allowed, service)) return {};
  return error(Code::Denied, "this node's join token does not allow service '{}' (allowed: {}); add it with 'meshctl cluster allowed-services'",
               service, fmt::join(options_.services_allowed, ", "));
}

Status Agent::check_sidecar_allowed(const model::ServiceDefinition& definition) const {
  if (!local_.serves_sidecar(definition)) return {};
  return check_allowed(model::sidecar_of(definition)->name, {});
}

void Agent::leave_out_forbidden() {
  const LocalState all = local_;
  for (const auto& [id, service] : all.services()) {
    const Status allowed = check_allowed(service.instance.name, service.instance.proxy);
    const Status listed = allowed.ok() && service.direct ? check_allowed(service.sidecar->name, {}) : allowed;
    if (listed.ok()) continue;
    const std::string& forbidden = allowed.ok() ? service.sidecar->id : id;
    LOG_ERROR("service not registered", {"service", forbidden}, {"why", listed.error()});
    (void)local_.remove_service(forbidden);
  }
}

// Behind the configuration, whose services win over those that were kept.
void Agent::restore() {
  (void)remove_tree(options_.data_dir + kRemovedMarker);  // written again if the removal still holds
  store_ = std::make_unique<LocalStore>(loop_, *disk_, options_.data_dir, [this] {
    release_waiters();
    arm_timer();
  });
  cache_ = std::make_unique<CatalogCache>(loop_, *disk_,
                                          CatalogCache::Options{.data_dir = options_.data_dir,
                                                                .cluster_id = options_.cluster_id,
                                                                .run_dir = options_.run_dir,
                                                                .predecessor = options_.predecessor});
  protections_.open(*disk_, options_.data_dir, options_.cluster_id);
  local_.set_protections(protections_.protections());
  const WallTime now = wall_now();
  if (const auto stored = store_->load(options_.node.id)) {
    for (const std::string& refused : restore_local(*stored, now, local_))
      LOG_WARN("cannot restore a registration from the previous run", {"what", refused});
    drop_legacy_sidecar_targets(options_, local_);
  }
  model::Catalog of_server;
  if (options_.shared_catalog) of_server = options_.shared_catalog->read([](const model::Catalog& held) { return held; });
  if (auto cached = cache_->load(of_server)) {
    const Duration age = std::max(Duration{}, now - cached->fresh_at);
    LOG_INFO("starting with the cached catalog", {"index", cached->catalog.index()}, {"age", age});
    link_.restore(std::move(cached->catalog), loop_.now() - age);
  }
  link_.set_index_floor(cache_->index_floor());
  follow_protections();
}

void Agent::register_service(const AgentControl::ServiceRegistration& registration, AgentControl::Done done) {
  const model::ProcessMatch& rule = registration.definition.process;
  if (rule == model::ProcessMatch{} || model::writes_all_services(registration.writer))
    return registered(add_service(registration, {}), std::move(done));
  if (!lookups_)
    lookups_ = std::make_unique<net::WorkQueue>(loop_.ref(), net::WorkerPool::blocking(), net::WorkQueueOptions{"registrations", kControlWaitersMax});
  auto ticket = lookups_->reserve(registration.definition.name);
  if (!ticket.ok()) return done(ticket.error());
  const auto known = std::make_shared<ProcessNames>();
  lookups_->submit(
      std::move(*ticket), [rule, known] { return find_process_names(rule, std::move(*known)); },
      [this, registration, reply = std::move(done)](const ProcessNames& names) mutable {
        users_ = names.users;
        registered(add_service(registration, names), std::move(reply));
      },
      [this, known] {
        for (const LocalService* holder : local_.claim_holders()) known->users[holder->instance.process->user] = users_[holder->instance.process->user];
        return true;
      });
}

Status Agent::add_service(const AgentControl::ServiceRegistration& registration, const ProcessNames& names) {
  const model::ServiceDefinition& definition = registration.definition;
  MESH_TRY_STATUS(check_allowed(definition.name, definition.proxy));
  MESH_TRY_STATUS(check_sidecar_allowed(definition));
  std::vector<model::CheckDefinition> checks = model::checks_of(definition);
  if (local_.serves_sidecar(definition)) std::ranges::move(model::sidecar_checks_of(definition, {}), std::back_inserter(checks));
  for (const model::CheckDefinition& check : checks) MESH_TRY_STATUS(check_script(check, Source::Api, options_.scripts));
  LocalState next = local_;
  MESH_TRY_STATUS(next.add_service(definition, {.source = Source::Api,
                                                .replace_existing_checks = registration.replace_existing_checks,
                                                .now = servers_now(),
                                                .ignored_fields = registration.ignored_fields}));
  drop_legacy_sidecar_targets(options_, next);
  const std::string& id = definition.id.empty() ? definition.name : definition.id;
  ClaimAdmission admission(*view_, registration.writer, options_.snapshot(), *next.services().find(id));
  MESH_TRY(claims, admission.admit_service(checks, options_.reserved_paths, names));
  next.set_claims(id, std::move(claims));
  local_ = std::move(next);
  return {};
}

void Agent::deregister_service(const std::string& service_id, AgentControl::Done done) {
  const LocalService* service = local_.services().find(service_id);
  if (service == nullptr || !service->direct || !service->in_allocation())
    return registered(local_.remove_service(service_id), std::move(done));
  Status drained = local_.drain_service(service_id);
  if (drained.ok()) drain_deadlines_[service_id] = loop_.now() + kAllocationDrainMax;
  listener_timer_.start_after(Duration{});
  registered(std::move(drained), std::move(done));
}

void Agent::register_check(const model::CheckDefinition& definition, const model::Rights& writer, AgentControl::Done done) {
  if (Status allowed = check_script(definition, Source::Api, options_.scripts); !allowed.ok()) return done(std::move(allowed));
  LocalState next = local_;
  if (Status added = next.add_check(definition, Source::Api); !added.ok()) return done(std::move(added));
  const LocalService* service = local_.services().find(definition.service_id);
  if (service == nullptr) service = local_.sidecar_parent(definition.service_id);
  if (service != nullptr) {  // a node check needs node:write, which covers the host's ports
    auto claims = ClaimAdmission(*view_, writer, options_.snapshot(), *service).admit_check(definition);
    if (!claims.ok()) return done(claims.error());
    next.set_claims(service->instance.id, std::move(*claims));
  }
  local_ = std::move(next);
  registered({}, std::move(done));
}

void Agent::deregister_check(const std::string& check_id, AgentControl::Done done) {
  registered(local_.remove_check(check_id), std::move(done));
}

void Agent::report_check(const AgentControl::CheckReport& report, AgentControl::Done done) {
  const LocalCheck* check = local_.checks().find(report.check_id);
  if (check != nullptr && check->definition.ttl == Duration{})
    return done(
        error(Code::Precondition, "CheckID \"{}\" does not have associated TTL: only TTL checks accept status updates", report.check_id));
  const model::CheckStatus before = check != nullptr ? check->row.status : report.status;
  const auto result = local_.report_check(report.check_id, report.status, report.output);
  if (!result.ok()) return done(result.error());
  checks_.ttl_reported(report.check_id);
  local_.note_report(report.check_id, wall_now());
  checks_.take_status(*local_.checks().find(report.check_id));
  if (store_) store_->status_changed(local_);
  pass_on_result(report.check_id, before);
  if (link_.sync().has_synced(report.check_id)) return done({});  // a heartbeat does not wait for other checks
  add_waiter(0, std::move(done));
  release_waiters();
  arm_timer();
}

void Agent::maintain(const AgentControl::Maintenance& maintenance, AgentControl::Done done) {
  if (maintenance.recheck && local_.checks().contains(maintenance_check_id(maintenance.service_id))) {
    std::vector<std::string> ids;
    for (const auto& [id, check] : local_.checks())
      if (maintenance.service_id.empty() || model::same_name(check.row.service_id, maintenance.service_id)) ids.push_back(id);
    return checks_.recheck(ids, [this, next = maintenance, respond = std::move(done)](const Status& checked) mutable {
      if (!checked.ok()) return respond(checked.error().reworded("{}, so maintenance mode stays on", checked.error().message));
      next.recheck = false;
      maintain(next, std::move(respond));
    });
  }
  Status status = maintenance.begins ? local_.begin_maintenance(maintenance.service_id, maintenance.reason)
                                     : local_.end_maintenance(maintenance.service_id);
  if (status.ok()) link_.set_author(maintenance_check_id(maintenance.service_id), maintenance.author, local_.revision());
  registered(std::move(status), std::move(done));
}

// A member ends its membership, and its rows go with that.
model::Command Agent::leave_command() const {
  model::MemberRevokeCommand command;
  command.node_id = options_.node.id;
  return model::make_command(std::move(command));
}

void Agent::leave(AgentControl::Done done) {
  if (options_.cluster_id.empty())
    return done(error(Code::Precondition, "a development agent ('meshd dev') has no mesh to leave; press Ctrl-C to stop it"));
  if (Status allowed = options_.may_leave ? options_.may_leave() : Status(); !allowed.ok()) return done(std::move(allowed));
  leaving_until_ = loop_.now() + kLeftGrace;
  link_.set_leaving(true);
  servers_.apply(leave_command(), loop_.now() + kLeaveTimeout,
                 [this, done = std::move(done)](Result<model::CommandResult> result) mutable {
                   Status status;
                   if (!result.ok()) status = std::move(result).error();
                   if (!status.ok()) leaving_until_ = {};
                   link_.set_leaving(status.ok());
                   done(std::move(status));
                 });
}

Result<LocalConfig> Agent::prepare_reload(const std::vector<model::ServiceDefinition>& services,
                                          const std::vector<model::CheckDefinition>& checks,
                                          const std::vector<model::ServiceDefinition>& settings) const {
  return apply_local_config({local_, own_checks_}, services, checks, servers_now(), settings);
}

void Agent::set_check_tls(const model::Config::CheckTls& settings) {
  checks_.set_tls(settings);
  external_.set_ca(settings.files.ca);
}

void Agent::commit_reload(LocalConfig prepared, model::ScriptChecks scripts) {
  local_ = std::move(prepared.state);
  drop_legacy_sidecar_targets(options_, local_);
  own_checks_ = std::move(prepared.check_ids);
  options_.scripts = scripts;
  checks_.set_scripts(scripts);
  leave_out_forbidden();
  if (store_) store_->changed(local_);  // a service of the API may have become one of the configuration
  local_changed();
}

containers::Rejections Agent::set_containers(const std::vector<model::ServiceDefinition>& services) {
  const std::uint64_t revision = local_.revision();
  auto rejections = containers_.apply(services, servers_now(), local_, [this](const auto& service) {
    const Status allowed = check_allowed(service.name, service.proxy);
    return allowed.ok() ? check_sidecar_allowed(service) : allowed;
  });
  if (store_ && local_.revision() != revision) store_->changed(local_);
  if (started_ && local_.revision() != revision) local_changed();
  return rejections;
}

void Agent::check_result(const std::string& check_id, model::CheckStatus status, std::string_view output) {
  const LocalCheck* check = local_.checks().find(check_id);
  if (check == nullptr) return;  // it was deregistered while its last run was in progress
  const model::CheckStatus before = check->row.status;
  if (!local_.report_check(check_id, status, output).value()) return;
  if (status != before && store_) store_->status_changed(local_);
  pass_on_result(check_id, before);
}

// Unlike local_state_changed(), it visits only the check and its aliases.
void Agent::pass_on_result(const std::string& check_id, model::CheckStatus before) {
  if (const model::Check& row = local_.checks().find(check_id)->row; row.status != before) follow_aliases(aliases_.affected_by(row));
  link_.set_local(local_);
  refresh();
}

// If half of its service's instances are healthy without it.
bool Agent::may_hold(const model::CheckDefinition& check) const {
  const LocalService* own = local_.services().find(check.service_id);
  if (own == nullptr || !view()->use(model::Topic::service(own->instance.name))) return false;
  const std::vector<model::InstanceView> all = link_.replica().catalog().instances_of(own->instance.name);
  const auto serves = [own](const model::InstanceView& other) { return other.status != model::CheckStatus::Critical && other.instance->key() != own->instance.key(); };
  return !all.empty() && 2 * static_cast<std::size_t>(std::count_if(all.begin(), all.end(), serves)) >= all.size();
}

// True if one has changed.
bool Agent::follow_aliases(const AliasIndex::CheckIds& ids) {
  const std::uint64_t revision = local_.revision();
  for (const std::string& id : ids) {
    const LocalCheck* alias = local_.checks().find(id);
    if (alias == nullptr) continue;
    if (const std::string problem = sidecar_problem(*alias); !problem.empty()) {
      (void)local_.report_check(id, model::CheckStatus::Critical, problem);
      continue;
    }
    if (allocation_checked_by(*alias) != nullptr) {
      (void)local_.report_check(id, model::CheckStatus::Passing, "meshd-netns has attached the allocation");
      continue;
    }
    if (!alias->definition.alias_node.empty() && !link_.replica().ready()) continue;
    if (!is_alias_loaded(alias->definition, link_.replica().catalog())) continue;
    const CheckResult result = alias_result(alias->definition, local_, aliases_, link_.replica().catalog());
    (void)local_.report_check(id, result.status, result.output);
  }
  return local_.revision() != revision;
}

// The service whose allocation_check_id() this check has, or null.
const LocalService* Agent::allocation_checked_by(const LocalCheck& check) const {
  const LocalService* service = local_.services().find(check.row.service_id);
  const bool matches = service != nullptr && service->in_allocation() &&
                       model::same_name(check.row.check_id, allocation_check_id(service->instance.id));
  return matches ? service : nullptr;
}

// Empty unless the check belongs to a sidecar or an allocation whose listeners are not open.
std::string Agent::sidecar_problem(const LocalCheck& alias) const {
  const LocalService* parent = allocation_checked_by(alias);
  if (parent != nullptr && !parent->direct) return "its sidecar is deregistered, or sidecars are disabled on this host";
  if (parent == nullptr) parent = local_.sidecar_parent(alias.row.service_id);
  if (parent == nullptr || !parent->direct) return {};
  const bool was_open = loop_.now() < listener_grace_end_ && alias.row.status != model::CheckStatus::Critical;
  return sidecar_health_.problem(*parent, was_open);
}

void Agent::report_listeners(ListenerPlace place, ListenerStates states) {
  if (sidecar_health_.report(place, std::move(states))) listener_timer_.start_after(Duration{});
}

void Agent::set_host_names(HostNames names) {
  local_.set_host_names(std::move(names));
  local_state_changed();
}

void Agent::set_found_addresses(AddressesByInstance found) {
  local_.set_found_addresses(std::move(found));
  local_state_changed();
}

void Agent::follow_listeners() {
  const bool ended = end_drains();
  MonoTime next = loop_.now() < listener_grace_end_ ? listener_grace_end_ : kNever;
  for (const auto& [id, deadline] : drain_deadlines_) next = std::min(next, deadline);
  listener_timer_.start_at(next);
  if (!follow_aliases(aliases_.all) && !ended) return;
  if (store_) store_->status_changed(local_);
  local_state_changed();
}

// Removes the draining services whose allocation has stopped or whose time is up. True if there was one.
bool Agent::end_drains() {
  const std::uint64_t revision = local_.revision();
  std::erase_if(drain_deadlines_, [this](const auto& entry) {
    const LocalService* service = local_.services().find(entry.first);
    if (service == nullptr || !service->draining) return true;  // registered again
    const bool runs = service->direct && sidecar_health_.problem(*service, loop_.now() < listener_grace_end_).empty();
    if (runs && loop_.now() < entry.second) return false;
    (void)local_.remove_service(entry.first);
    return true;
  });
  return local_.revision() != revision;
}

void Agent::check_expired(const model::CheckDefinition& check) {
  if (!local_.remove_service(check.service_id).ok()) return;
  LOG_WARN("service deregistered: its check has been critical for too long", {"service", check.service_id},
           {"check", check.check_id}, {"deregister_critical_service_after", check.deregister_after});
  if (store_) store_->changed(local_);
  local_changed();
}

// After a request: an error goes back at once, success when the disk, the catalog and a view have it.
void Agent::registered(Status status, AgentControl::Done done) {
  if (!status.ok()) return done(std::move(status));
  if (store_) store_->changed(local_);
  changed(store_ ? local_.revision() : 0, std::move(done));
}

void Agent::changed(std::uint64_t saved_revision, AgentControl::Done done) {
  add_waiter(saved_revision, std::move(done));
  local_changed();
}

void Agent::add_waiter(std::uint64_t saved_revision, AgentControl::Done done) {
  if (waiters_.size() >= kControlWaitersMax) {
    done(save_status(saved_revision));
  } else {
    waiters_.push_back({local_.revision(), saved_revision, loop_.now(), std::move(done)});
  }
}

void Agent::local_changed() {
  checks_.update(local_.checks());
  aliases_ = AliasIndex::of(local_.checks());
  local_state_changed();
}

// Without the checks, which know what they have reported.
void Agent::local_state_changed() {
  protections_.locate(local_, loop_.now());
  follow_aliases(aliases_.all);
  // The proxy must know an instance before the catalog sends callers to it.
  if (!local_.services().same_version(view_->local.services())) publish();
  link_.set_local(local_);
  refresh();
}

void Agent::catalog_changed() {
  const Replica& replica = link_.replica();
  if (cache_ && replica.ready()) cache_->changed(replica.catalog(), wall_now() - (loop_.now() - replica.fresh_at()));
  external_.update(replica.catalog());
  status_.follow(replica.news());
  rollout_.update(replica);
  const bool protections_changed = follow_protections();
  if (follow_withdrawals()) return local_changed();
  follow_aliases(aliases_.with_node) || protections_changed ? local_state_changed() : refresh();
}

// True if they have changed.
bool Agent::follow_protections() {
  const Replica& replica = link_.replica();
  const bool changed = replica.ready() && protections_.follow(replica.catalog(), replica.fresh_at());
  if (changed) local_.set_protections(protections_.protections());
  return protections_.locate(local_, loop_.now()) || changed;
}

// True if a service has gone.
bool Agent::follow_withdrawals() {
  const model::Node* own = link_.replica().catalog().node(options_.node.id);
  const std::vector<std::string> gone = own == nullptr ? std::vector<std::string>() : local_.remove_withdrawn(*own);
  for (const std::string& id : gone)
    LOG_INFO("service deregistered through the catalog", {"service", id}, {"note", "a service defined in the configuration returns at the next reload"});
  if (store_ && !gone.empty()) store_->changed(local_);
  return !gone.empty();
}

WallTime Agent::servers_now() const { return wall_now() - clock_ahead_.value_or(Duration{}); }

void Agent::set_members(MembersPtr members) {
  members_ = std::move(members);
  publish();
}

void Agent::set_listening(ListenAddresses addresses) {
  listening_ = std::make_shared<const ListenAddresses>(std::move(addresses));
  publish();
}

void Agent::hear_event(const gossip::UserEvent& event) {
  if (!is_meant(event, local_)) return;
  auto events = std::make_shared<std::vector<gossip::UserEvent>>();
  if (user_events_ != nullptr) *events = *user_events_;
  if (events->size() >= gossip::kEventsKept) events->erase(events->begin());
  const std::uint64_t time = listed_event_time(event, events->empty() ? 0 : events->back().ltime);
  events->emplace_back(event).ltime = time;
  user_events_ = std::move(events);
  publish();
}

void Agent::take_status(const StatusSample* sample) {
  if (sample != nullptr) {
    const model::StatusResponse& response = sample->response;
    if (response.removed) return told_removed();
    take_clock(response.time, sample->took);
    rollout_.set_term(status_.term());
    kv_bytes_ = response.kv_bytes;
    kv_bytes_max_ = response.kv_bytes_max;
    if (sample->is_current) take_allowed_services(response.allowed_services);
  }
  refresh();
}

void Agent::take_allowed_services(const std::vector<std::string>& patterns) {
  if (patterns.empty() || patterns == options_.services_allowed) return;
  if (!options_.services_allowed.empty()) LOG_INFO("allowed services changed", {"services", fmt::format("{}", fmt::join(patterns, ","))});
  options_.services_allowed = patterns;
  const std::uint64_t revision = local_.revision();
  leave_out_forbidden();
  if (local_.revision() != revision) {
    if (store_) store_->changed(local_);
    local_changed();
  }
  if (on_allowed_services_) on_allowed_services_(patterns);
}

// Such a node is refused everywhere, so nothing that it still does is of use. One that leaves is given time to end in order.
void Agent::told_removed() {
  if (!on_removed_ || loop_.now() < leaving_until_) return;
  // Lets `meshctl doctor` explain why the agent has stopped. The error below is logged in any case.
  if (disk_ && make_dirs(options_.data_dir + "/cache").ok()) (void)write_file_atomic(options_.data_dir + kRemovedMarker, "");
  auto tell = std::exchange(on_removed_, {});
  tell(error(Code::Denied,
             "this node ({}) was removed from the mesh and is stopping (possible causes: an interrupted "
             "'meshctl leave', 'meshctl cluster remove' on another host, or automatic removal after "
             "downtime); run 'meshctl leave --force' to remove its keys and state from {}, then join again",
             options_.node.name, options_.data_dir));
}

// The server read its clock somewhere within the time that the call took; tries of the call make that longer, so that a
// slow one says nothing.
void Agent::take_clock(WallTime servers, Duration took) {
  if (servers == WallTime{} || took > kClockCallMax) return;
  const Duration ahead = wall_now() - took / 2 - servers;
  const bool was_skewed = clock_ahead_ && !clock_warning(*clock_ahead_).empty();
  clock_ahead_ = std::chrono::abs(ahead) <= took / 2 ? Duration{} : ahead;  // most clocks are better than this measure
  const std::string warning = clock_warning(*clock_ahead_);
  if (!warning.empty() && !was_skewed) LOG_WARN("clock skew detected on this host", {"what", warning});
}

void Agent::refresh() {
  publish();
  release_waiters();
  arm_timer();
}

void Agent::publish() {
  metrics_.update(checks_.counts(), store_.get(), cache_.get());
  metrics_.set_sync_delays(link_.sync().delays().total);
  if (link_.replica().ready()) metrics_.set_catalog_fresh_at(wall_now() - (loop_.now() - link_.replica().fresh_at()));
  auto next = std::make_shared<AgentView>(AgentView{.datacenter = options_.node.datacenter,
                                                    .domain = options_.domain,
                                                    .local = local_,
                                                    .catalog = link_.replica().catalog(),
                                                    .replica_ready = link_.replica().ready(),
                                                    .connected = link_.replica().connected(),
                                                    .fresh_at = link_.replica().fresh_at(),
                                                    .leader = status_.leader(),
                                                    .term = status_.term(),
                                                    .members = members_,
                                                    .user_events = user_events_,
                                                    .clock_ahead = clock_ahead_,
                                                    .made_at = servers_now(),
                                                    .kv_bytes = kv_bytes_,
                                                    .kv_bytes_max = kv_bytes_max_,
                                                    .listening = listening_,
                                                    .demand = link_.demand(),
                                                    .watch_failure = link_.replica().failure(),
                                                    .heartbeat_interval = link_.replica().heartbeat_interval()});
  view_ = std::move(next);
  on_view_(view_);
}

// The change is not rolled back: the service keeps its traffic, and the store retries the write.
Status Agent::save_status(std::uint64_t revision) const {
  const std::optional<Status> saved = store_ ? store_->outcome(revision) : Status();
  if (saved && saved->ok()) return {};
  return error(Code::Io, "the change is in effect but not saved, so a restart may undo it: {}; check the disk of {} and retry",
               saved ? saved->error().message : "the write has not completed", options_.data_dir);
}

MonoTime Agent::deadline_of(const Waiter& waiter) const {
  return waiter.since + (store_ && !store_->outcome(waiter.saved_revision) ? kControlSaveWait : kControlSyncWait);
}

void Agent::release_waiters() {
  const MonoTime now = loop_.now();
  std::vector<Waiter> released;
  std::erase_if(waiters_, [&](Waiter& waiter) {
    const bool held = waiter.revision > link_.sync().synced_revision() || (store_ && !store_->outcome(waiter.saved_revision));
    if (held && deadline_of(waiter) > now) return false;
    released.push_back(std::move(waiter));
    return true;
  });
  for (Waiter& waiter : released) waiter.done(save_status(waiter.saved_revision));
}

void Agent::arm_timer() {
  MonoTime first = kNever;
  for (const Waiter& waiter : waiters_) first = std::min(first, deadline_of(waiter));
  waiter_timer_.start_at(first);
}

}  // namespace mesh::agent
