// The handler for /v1/mesh/protect/verify: connects directly to the ports of a protected service from this
// host. It sends no data.
#include <algorithm>
#include <set>

#include "agent/http_api/mesh/parts.h"
#include "agent/http_api/routes.h"
#include "model/names.h"
#include "model/protect/plan.h"
#include "net/ip_network.h"
#include "net/socket/reach.h"

namespace mesh::agent {
namespace {

constexpr std::size_t kPortProbesMax = 256;  // connections for one request
constexpr std::size_t kProbingNodesMax = 3;
constexpr Duration kPortProbeTimeout = seconds(3);

struct ProbeTarget {
  model::PortProbe probe;  // with `why` if it is not to be tried
  net::HostPort where;
  bool failing = false;  // an application that is down refuses connections too
};

bool is_excepted(const std::vector<std::string>& networks, const std::string& address) {
  const auto ip = net::IpAddress::parse(address);
  return ip.ok() && std::ranges::any_of(net::parse_networks(networks),
                                        [&ip](const net::IpNetwork& network) { return network.holds(*ip); });
}

// Whoever registers an instance chooses its address, so only an administrator of this host may have it dial
// one that is not the address of a member.
std::string reason_not_to_probe(Call& call, const model::InstanceView& view,
                                const model::Protection& protection, const std::string& address) {
  const model::Node& own = call.view().local.node();
  if (view.node->id == own.id) return "local processes can always connect";
  if (is_excepted(protection.except, own.address) || is_excepted(view.instance->exposure_except, own.address))
    return own.name + " is among the exceptions";
  if (view.instance->owner != model::Owner::Agent) return "no agent runs this instance";
  if (address != view.node->address && !call.rights().allows(to_write(model::AclResource::Agent, own.name)))
    return "trying an address other than its host's needs agent:write";
  return {};
}

std::vector<ProbeTarget> probe_targets(Call& call, const std::string& service,
                                       const model::Protection& protection) {
  std::vector<ProbeTarget> targets;
  for (const model::InstanceView& view : call.view().catalog.instances_of(service)) {
    if (!call.rights().allows(to_read(model::AclResource::Node, view.node->name))) continue;
    const auto own_ip = net::IpAddress::parse(view.instance->address);
    const bool has_own = own_ip.ok() && !own_ip->is_loopback() && !own_ip->is_any();
    const auto ip = has_own ? own_ip : net::IpAddress::parse(view.node->address);
    if (!ip.ok()) continue;
    const std::string address = has_own ? view.instance->address : view.node->address;
    const auto fails = [](const model::Check* check) {
      return check->status == model::CheckStatus::Critical && !check->is_maintenance();
    };
    for (const model::ServicePort& port : view.instance->ports) {
      if (port.port == 0) continue;  // a Unix socket
      std::string why = reason_not_to_probe(call, view, protection, address);
      if (why.empty() && targets.size() >= kPortProbesMax)
        why = fmt::format("only {} ports are tried", kPortProbesMax);
      targets.push_back({.probe = {.node = view.node->name,
                                   .address = net::Address{*ip, port.port}.to_string(),
                                   .from = call.view().local.node().name,
                                   .why = std::move(why)},
                         .where = {ip->to_string(), port.port},
                         .failing = std::ranges::any_of(view.checks, fails)});
    }
  }
  return targets;
}

// Every catalog has the servers, and the hosts of this service.
std::vector<std::string> other_probing_nodes(Call& call, const std::string& service) {
  const model::Catalog& catalog = call.view().catalog;
  std::vector<std::string> names;
  const auto add = [&](const model::Node& node) {
    const model::Check* alive = catalog.check(node.id, model::kSerfHealth);
    if (names.size() < kProbingNodesMax && node.id != call.view().local.node().id && alive != nullptr &&
        alive->status == model::CheckStatus::Passing && std::ranges::count(names, node.name) == 0 &&
        call.rights().allows(to_read(model::AclResource::Node, node.name)))
      names.push_back(node.name);
  };
  for (const model::InstanceView& view : catalog.server_instances()) add(*view.node);
  for (const model::InstanceView& view : catalog.instances_of(service)) add(*view.node);
  for (const model::Node* node : catalog.nodes()) add(*node);
  return names;
}

class PortProbing final : public Transfer {
 public:
  PortProbing(std::unique_ptr<Call> call, FairQuota::Slot slot, std::vector<ProbeTarget> targets,
              std::vector<std::string> other_nodes)
      : call_(std::move(call)), slot_(std::move(slot)), targets_(std::move(targets)) {
    response_.other_nodes = std::move(other_nodes);
  }

  void start() {
    net::Loop& loop = call_->parts().loop;
    for (ProbeTarget& target : targets_) {
      if (!target.probe.why.empty()) continue;
      ++waiting_;
      attempts_.push_back(
          std::make_unique<net::Reach>(loop, target.where, loop.now() + kPortProbeTimeout,
                                       [this, &target](const Result<std::unique_ptr<net::Stream>>& stream) {
                                         on_result(target, stream);
                                       }));
    }
    if (waiting_ == 0) finish();
  }

 private:
  void on_result(ProbeTarget& target, const Result<std::unique_ptr<net::Stream>>& stream) {
    if (stream.ok()) {
      target.probe.result = model::ProbeResult::Accepted;
    } else if (stream.error().errno_value != ECONNREFUSED) {
      target.probe.why = stream.error().message;
    } else if (target.failing) {
      target.probe.why = "the connection was refused, but the instance is unhealthy and may not be listening";
    } else {
      target.probe.result = model::ProbeResult::Refused;
    }
    if (--waiting_ == 0) finish();
  }

  void finish() {
    for (ProbeTarget& target : targets_) response_.probes.push_back(std::move(target.probe));
    call_->reply_message(response_);
    call_->parts().mesh->relays.remove(*this);
  }

  std::unique_ptr<Call> call_;
  FairQuota::Slot slot_;
  std::vector<ProbeTarget> targets_;
  std::vector<std::unique_ptr<net::Reach>> attempts_;
  std::size_t waiting_ = 0;
  model::PortProbes response_;
};

void probe_ports(std::unique_ptr<Call> call, const std::string& service) {
  const model::Intention* rule = call->view().catalog.intention_between(model::kAnyService, service);
  if (rule == nullptr || !rule->protection || rule->protection->stage != model::ProtectionStage::Protected)
    return call->fail(error(Code::Conflict, "{} is not protected; run 'meshctl protect' first", service));
  FairQuota::Slot slot = call->parts().mesh->sample_quota.acquire(call->caller().client);
  if (slot == nullptr)
    return call->fail(error(Code::Overloaded, "too many verifications are running; retry later"));
  Transfers& running = call->parts().mesh->relays;
  std::vector<ProbeTarget> targets = probe_targets(*call, service, *rule->protection);
  std::vector<std::string> other_nodes = other_probing_nodes(*call, service);
  auto probing = std::make_unique<PortProbing>(std::move(call), std::move(slot), std::move(targets),
                                               std::move(other_nodes));
  PortProbing& added = *probing;
  running.add(std::move(probing));
  added.start();
}

}  // namespace

void handlers::mesh_protect_verify(std::unique_ptr<Call> call) {
  const std::string service(call->target().query.get("service").value_or(""));
  if (!call->permits(model::intentions_to(service, model::AclAccess::Write))) return;
  if (!model::name_fault(service).empty())
    return call->fail(error(Code::Invalid, "service must name a service"));
  if (!call->view().catalog.is_partial()) return probe_ports(std::move(call), service);
  with_topics(std::move(call), {model::Topic::service(service)},
              [service](std::unique_ptr<Call> loaded) { probe_ports(std::move(loaded), service); });
}

}  // namespace mesh::agent
