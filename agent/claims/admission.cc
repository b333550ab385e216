#include "agent/claims/admission.h"

#include "agent/callers/host_view.h"
#include "agent/claims/file_claims.h"
#include "agent/claims/listener_approvals.h"
#include "base/text/integer.h"
#include "base/text/unit_name.h"
#include "model/service/service_settings.h"

namespace mesh::agent {
namespace {

ListenerClaim tcp_listener_of(const Claim& claim) {
  const auto ip = net::IpAddress::parse(claim.host);
  return {claim.listener, net::Endpoint(ip.ok() ? *ip : net::IpAddress(), claim.port)};
}

Error listener_taken(const Claim& claim, std::string_view holder) {
  return error(Code::Conflict, "cannot listen on {}: {} already listens there; choose another address",
               claim.text(), holder);
}

bool has_logged_in(const model::Rights& writer) {
  return writer.token() != nullptr && !writer.token()->auth_method.empty();
}

// Nomad logs in separately for each service of an allocation. Other tokens could forge the ID.
bool in_same_allocation(const model::Rights& writer, const LocalService& a, const LocalService& b) {
  constexpr std::size_t kPrefixAndId = 48;
  return has_logged_in(writer) && a.is_nomad_job() && b.is_nomad_job() &&
         a.instance.id.compare(0, kPrefixAndId, b.instance.id, 0, kPrefixAndId) == 0;
}

struct ProcessClaim {
  std::string user;  // the ID, if it is known
  std::string path;  // of the cgroup, with a slash at both ends
  std::string unit;

  [[nodiscard]] bool contains(const ProcessClaim& other) const {
    const std::string part = is_template_unit(unit) ? unit.substr(0, unit.find('@') + 1) : unit + "/";
    return other.path.starts_with(path) ||
           (!unit.empty() && other.path.find("/" + part) != std::string::npos);
  }
  [[nodiscard]] bool overlaps(const ProcessClaim& other) const {
    if (!user.empty() && !other.user.empty() && user != other.user) return false;
    if (path.empty() || other.path.empty()) return !user.empty() && user == other.user;
    return contains(other) || other.contains(*this);
  }
};

ProcessClaim process_claim_of(const model::ProcessMatch& rule, const ProcessNames& names) {
  ProcessClaim claim{rule.user, {}, rule.unit};
  if (const auto known = names.users.find(rule.user); known != names.users.end() && known->second)
    claim.user = std::to_string(*known->second);
  if (!rule.unit.empty()) claim.path = "/" + default_cgroup_of(rule.unit) + "/";
  if (!rule.cgroup.empty()) claim.path = (rule.cgroup.starts_with('/') ? "" : "/") + rule.cgroup + "/";
  return claim;
}

}  // namespace

ProcessNames find_process_names(const model::ProcessMatch& rule, ProcessNames known) {
  known.users[rule.user].reset();
  for (auto& [name, uid] : known.users) {
    if (uid || name.empty()) continue;
    if (const auto found = find_user(name); found.ok()) uid = *found;
  }
  known.cgroup_root = net::CgroupTree::find_root().value_or("");
  if ((rule.unit.empty() && rule.units.empty()) || known.cgroup_root.empty()) return known;
  const net::CgroupTree tree = net::CgroupTree::read(known.cgroup_root);
  for (const model::ProcessMatch& one : rule.alternatives())
    if (const net::Cgroup* unit = tree.find_unit(canonical_unit(one.unit)))
      known.unit_paths[canonical_unit(one.unit)] = unit->path;
  return known;
}

ClaimAdmission::ClaimAdmission(const AgentView& view, const model::Rights& writer,
                               proxy::ProxySnapshotPtr snapshot, const LocalService& service)
    : view_(view),
      writer_(writer),
      snapshot_(std::move(snapshot)),
      service_(service),
      old_(view.local.services().find(service.instance.id)),
      restricted_(!model::writes_all_services(writer)),
      record_(service.claims) {
  if (old_ != nullptr)
    for (Claim& claim : claims_of(*old_, view)) had_.insert(std::move(claim));
  if (old_ != nullptr && restricted_) pin_listener_approvals(record_, *old_, view.local.node());
  if (!service.settings) return;
  LocalService given;  // the operator has made these claims
  given.instance = model::instance_of(model::declared_service(service.settings->given), {});
  if (service.has_file_direct_port()) given.direct = service.direct;
  given.sidecar_draining = true;  // it has no sidecar row
  for (Claim& claim : claims_of(given, view)) had_.insert(std::move(claim));
}

Result<ClaimRecord> ClaimAdmission::admit_service(const std::vector<model::CheckDefinition>& checks,
                                                  const ReservedPaths& reserved, const ProcessNames& names) {
  std::vector<Claim> claims = claims_of(service_, view_);
  for (const model::Upstream& upstream : service_.instance.upstreams)
    if (upstream.bind.starts_with('/'))
      MESH_TRY_STATUS(reserved.check(upstream.bind).context("bind of upstream {}", upstream.name));
  const auto stays = [this](const Claim& claim) { return had_.contains(claim); };
  const auto keeps_name = [&](const Claim& claim) {
    return claim.kind == Claim::Kind::Application && stays(claim);
  };
  if (std::ranges::none_of(claims, keeps_name)) record_.remote_only = false;
  std::erase_if(claims, stays);
  if (!restricted_)
    record_ = {.since = record_.since,
               .approved = {std::string(model::kAnyService)},
               .restricted_checks = record_.restricted_checks};
  for (const model::CheckDefinition& check : checks) add_check(check, claims);
  MESH_TRY_STATUS(check_claims(claims));
  if (!restricted_ && record_.restricted_checks) {  // its checks stay guarded, so their ports need approval
    pin_listener_approvals(record_, service_, view_.local.node());
    renew_approvals(checks);
  }
  if (!restricted_) return record_;
  renew_approvals(checks);
  if (old_ == nullptr || old_->in_namespace || old_->instance.process != service_.instance.process)
    MESH_TRY_STATUS(check_process(names));
  MESH_TRY_STATUS(
      model::check_addresses(writer_, view_.catalog, view_.local.node(), address_claims_of(claims)));
  return record_;
}

Result<ClaimRecord> ClaimAdmission::admit_check(const model::CheckDefinition& check) {
  std::vector<Claim> claims;
  add_check(check, claims);
  MESH_TRY_STATUS(check_claims(claims));
  if (restricted_) renew_approvals({check});
  return record_;
}

void ClaimAdmission::add_check(const model::CheckDefinition& check, std::vector<Claim>& claims) {
  const LocalCheck* old = view_.local.checks().find(check.check_id.empty() ? check.name : check.check_id);
  const auto request = [](const model::CheckDefinition& of) {
    return std::tie(of.http, of.method, of.header, of.body, of.tcp, of.udp, of.h2ping, of.grpc);
  };
  const auto claim = claim_of(check);
  if (!restricted_ || !claim || (old != nullptr && request(old->definition) == request(check))) return;
  claims.push_back(*claim);
  record_.restricted_checks = true;
}

bool ClaimAdmission::may_share(const LocalService& holder) {
  const std::string name = model::fold_name(holder.instance.name);
  if (!writer_.allows(to_write(model::AclResource::Service, name)) &&
      !in_same_allocation(writer_, service_, holder))
    return false;
  if (restricted_ && record_.approved.size() < kClaimListMax &&
      std::ranges::count(record_.approved, name) == 0)
    record_.approved.push_back(name);
  return true;
}

// Repeating a stored alias or check approves it, if the writer has access to the holder.
void ClaimAdmission::renew_approvals(const std::vector<model::CheckDefinition>& checks) {
  const FileClaims files(view_.local, view_.catalog);
  for (const LocalService* holder : files.winners_over(service_)) may_share(*holder);
  std::vector<Claim> dialed = application_claims_of(service_);
  std::erase_if(dialed, [](const Claim& claim) { return claim.kind != Claim::Kind::Application; });
  for (const model::CheckDefinition& check : checks)
    if (const auto claim = claim_of(check)) dialed.push_back(*claim);
  for (const Claim& claim : dialed)
    for (const HeldClaim* owner : files.listener_claims_on(claim))
      if (const std::string& name = owner->holder->instance.name;
          writer_.allows(to_write(model::AclResource::Service, name)))
        approve_listener(record_, name, claim.port);
}

Status ClaimAdmission::check_rival(const Claim& wanted, const HeldClaim& rival) {
  const auto& [held, holder] = rival;
  // A registration that replaces a file's service gains no right to listen on its socket.
  if (held.kind == Claim::Kind::Socket)
    return error(Code::Conflict, "cannot listen on {}: it would block the socket of {}; choose another path",
                 wanted.text(),
                 holder->instance.name.empty() ? "an application"
                                               : model::holder_text(writer_, holder->instance.name));
  if (holder == old_ || held.kind == Claim::Kind::OwnListeners) return {};  // see FileClaims::owners_over()
  const bool listeners = wanted.kind == Claim::Kind::Listener && held.kind == Claim::Kind::Listener;
  return listeners ? check_listener(wanted, held, *holder) : check_port(wanted, held, *holder);
}

Status ClaimAdmission::check_claims(const std::vector<Claim>& claims) {
  std::vector<const Claim*> compared;
  std::set<std::pair<net::Address, bool>> advertised;
  for (const Claim& claim : claims) {
    if (claim.last_port != 0) continue;           // a file has given it this range
    if (claim.kind == Claim::Kind::Advertised) {  // there can be thousands
      const auto ip = local_ip_of(claim.host, view_.local.node());
      if (!ip ||
          !advertised.insert({{ip->is_loopback() ? net::IpAddress::loopback() : *ip, claim.port}, claim.udp})
               .second)
        continue;
    }
    const bool listens = claim.kind == Claim::Kind::Listener;
    if (listens || restricted_) compared.push_back(&claim);
    if (!listens && restricted_) MESH_TRY_STATUS(check_daemon_port(claim));
    if (!listens || claim.port == 0 || !view_.listening) continue;
    for (const net::Endpoint& own : view_.listening->all)
      if (blocks_listener({.at = own}, tcp_listener_of(claim))) return listener_taken(claim, "meshd itself");
  }
  if (compared.empty()) return {};
  const ClaimTable table(view_);
  for (const Claim* wanted : compared)
    for (const HeldClaim* rival : table.rivals_of(*wanted)) MESH_TRY_STATUS(check_rival(*wanted, *rival));
  return {};
}

Status ClaimAdmission::check_daemon_port(const Claim& wanted) {
  if (writer_.allows(to_write(model::AclResource::Agent, view_.local.node().name))) return {};
  if (reaches_daemon(wanted, view_))
    return error(Code::Denied,
                 "Permission denied: {} belongs to meshd; choose another, or use a token with agent:write",
                 wanted.text());
  if (wanted.kind == Claim::Kind::Application && !model::is_ip(wanted.host) &&
      reaches_daemon({wanted.kind, {}, wanted.port}, view_))
    record_.remote_only = true;
  return {};
}

Status ClaimAdmission::check_listener(const Claim& wanted, const Claim& held, const LocalService& holder) {
  const bool same = wanted.port == 0 || wanted.host == held.host;  // the table has compared paths
  // The holder of a listener may change its destination.
  if (holder.source == Source::Api && service_.held_since(wanted.key) < holder.held_since(held.key))
    return {};
  if (same && !wanted.route.empty() && wanted.route == held.route) {
    const model::ProcessMatch none;
    if (may_share(holder) || (holder.instance.process == none && service_.instance.process == none))
      return {};
  } else if (!same && !blocks_listener(tcp_listener_of(held), tcp_listener_of(wanted))) {
    if (!claims_overlap(wanted, held, holder, view_.local.node()) || may_share(holder)) return {};
  }
  return listener_taken(wanted, model::holder_text(writer_, holder.instance.name));
}

Status ClaimAdmission::check_port(const Claim& wanted, Claim held, const LocalService& holder) {
  // Nomad gives no address for a port number that it has not allocated, so bridge jobs can repeat it.
  if (!restricted_ || (has_logged_in(writer_) && service_.is_nomad_job() && holder.is_nomad_job() &&
                       wanted.host.empty() && held.host.empty()))
    return {};
  const model::Node& node = view_.local.node();
  const auto is_other_name = [&node](const Claim& claim) {
    return !model::is_ip(claim.host) && !local_ip_of(claim.host, node);
  };
  if (snapshot_ != nullptr && is_other_name(held)) {
    const auto known = snapshot_->instances->find(holder.instance.id);
    if (known != snapshot_->instances->end())
      for (const auto& [name, at] : known->second.dial)
        if (!at.is_unix()) held.host = at.address().ip.to_string();
  }
  if (wanted.host == held.host && is_other_name(held)) held.host.clear();  // not resolved yet
  if (is_other_name(wanted)) {                                             // DNS decides later where it leads
    const bool at_risk =
        claims_overlap({wanted.kind, {}, wanted.port}, held, holder, node) && !may_share(holder);
    if (at_risk && wanted.kind == Claim::Kind::Application) record_.remote_only = true;
    return {};
  }
  if (!claims_overlap(wanted, held, holder, node) || may_share(holder)) return {};
  const auto shares_already = [&](const Claim& own) {
    return own.kind == Claim::Kind::Application && own.port == wanted.port &&
           (!own.udp || held.kind != Claim::Kind::Range) && claims_overlap(own, held, holder, node);
  };
  if (wanted.kind == Claim::Kind::Check && std::ranges::any_of(had_, shares_already)) return {};
  return model::claim_denied(writer_, wanted.text(), holder.instance.name);
}

Status ClaimAdmission::check_process(const ProcessNames& names) {
  record_.except_users.clear();
  if (service_.instance.process == model::ProcessMatch{} || service_.has_file_rule()) return {};
  std::vector<ProcessClaim> wanted;  // all with the same user
  for (const model::ProcessMatch& rule : service_.instance.process->alternatives()) {
    wanted.push_back(process_claim_of(rule, names));
    if (const auto running = names.unit_paths.find(rule.unit); running != names.unit_paths.end())
      wanted.back().path = "/" + running->second + "/";
  }
  std::vector<std::pair<ProcessClaim, const LocalService*>> rules;
  std::map<std::string, const LocalService*> by_name;
  for (const LocalService* holder : view_.local.claim_holders()) {
    if (holder->in_namespace) continue;
    by_name.emplace(model::fold_name(holder->instance.name), holder);
    for (const model::ProcessMatch& rule : holder->instance.process->alternatives())
      rules.emplace_back(process_claim_of(rule, names), holder);
  }
  if (snapshot_ != nullptr)
    for (const proxy::ProcessRule& rule : snapshot_->processes->rules()) {
      ProcessClaim held{rule.uid ? std::to_string(*rule.uid) : "", {}, {}};
      if (rule.folder.size() > names.cgroup_root.size())
        held.path = rule.folder.substr(names.cgroup_root.size()) + "/";
      if (by_name.contains(rule.service)) rules.emplace_back(std::move(held), by_name[rule.service]);
    }
  std::set<std::uint32_t> users;
  for (const auto& [held, holder] : rules) {
    const auto overlaps = [&other = held](const ProcessClaim& one) { return one.overlaps(other); };
    if (std::ranges::any_of(wanted, overlaps) && !may_share(*holder))
      return model::claim_denied(writer_, "a process that the rule matches", holder->instance.name);
    // A cgroup outranks a user, and the registration does not show who runs in it.
    const auto uid = wanted.front().user.empty() && held.path.empty()
                         ? parse_integer<std::uint32_t>(held.user)
                         : std::nullopt;
    if (uid && !may_share(*holder)) users.insert(*uid);
  }
  if (users.size() > kClaimListMax)
    return error(Code::Invalid,
                 "more than {} users identify other services on this host; add process.user to the rule",
                 kClaimListMax);
  record_.except_users.assign(users.begin(), users.end());
  return {};
}

}  // namespace mesh::agent
