#include "cli/adopt/capture_review.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <set>

#include "base/text/shell.h"
#include "base/text/unit_name.h"
#include "cli/adopt/peers.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "cli/self.h"
#include "model/catalog/address_index.h"
#include "model/names.h"
#include "model/plan/record_notes.h"
#include "model/service/udp_ports.h"
#include "net/mesh_range.h"

namespace mesh::cli {
namespace {

constexpr std::size_t kNamesShownMax = 12;

using EvidenceByService = std::map<std::string, std::string>;  // by folded name

std::string shortened_list(const std::vector<std::string>& names) {
  const std::size_t shown = std::min(names.size(), kNamesShownMax);
  const std::string list =
      fmt::format("{}", fmt::join(names.begin(), names.begin() + static_cast<std::ptrdiff_t>(shown), ", "));
  return shown == names.size() ? list : fmt::format("{} and {} more", list, names.size() - shown);
}

Result<model::FlowsResponse> read_record_of_callers(Client& client) {
  MESH_TRY(json, client.get_json("/v1/mesh/flows"));
  return read_response<model::FlowsResponse>(json);
}

// Returns the services that unidentified processes of this host have called.
std::set<std::string> add_recorded_calls(Client& client, const Self& self, const Sight& sight,
                                         EvidenceByService& evidence, CaptureFacts& facts) {
  std::set<std::string> unattributed;
  const auto record = read_record_of_callers(client);
  facts.record_gaps = caller_gaps(record);
  if (!record.ok()) return unattributed;
  for (const model::DirectFlow& row : record->direct) {
    if (!model::same_name(row.node, self.node)) continue;
    const std::string service = model::fold_name(row.destination);
    if (row.unit.empty() && row.count > row.refused) unattributed.insert(service);
    if (!covers_unit(sight.unit, row.unit)) continue;
    facts.in_record = true;
    evidence.emplace(service, "the record of callers has its calls");
  }
  return unattributed;
}

Result<Callee> callee_of(Client& client, const std::string& name, const std::string& service) {
  MESH_TRY(decision, client.get_json(fmt::format("/v1/connect/intentions/check?source={}&destination={}",
                                                 url_escape(name), url_escape(service))));
  const bool allowed = cell(decision, "Allowed") == "true";
  return Callee{
      .service = service, .allowed = allowed, .denied_by_rule = !allowed && !cell(decision, "Rule").empty()};
}

// Whether a direct call works today that capture would put under the intentions.
bool can_be_called_directly(const Registered& one) {
  const auto ip = net::IpAddress::parse(one.address);
  const model::ServiceInstance& instance = one.instance;
  const bool closed = instance.exposure == model::Exposure::Mesh && instance.exposure_except.empty();
  const bool has_port = instance.port != 0 || !model::udp_ports_of(instance).empty();
  return has_port && !(ip.ok() && ip->is_loopback()) && (!closed || one.on_this_host);
}

// A pinned instance gets its calls whatever its health.
bool is_unavailable(const std::vector<Registered>& instances) {
  return !instances.empty() && std::ranges::all_of(instances, [](const Registered& one) {
    return one.critical && !model::has_dialed_directly(one.instance);
  });
}

std::string denial_blocker(const std::string& name, const Callee& callee) {
  const std::string allow =
      fmt::format("meshctl intentions allow {} {}", shell_word(name), shell_word(callee.service));
  if (callee.denied_by_rule)
    return fmt::format("an intention denies some or all of its calls to {} ({}); to allow them, run '{}'",
                       callee.service, callee.evidence, allow);
  return fmt::format("its calls to {} would be denied ({}); run 'meshctl protect --observe {}' or '{}'",
                     callee.service, callee.evidence, shell_word(callee.service), allow);
}

}  // namespace

bool is_affected_by_capture(const SeenCall& call) {
  const auto address = net::Address::parse(call.address);
  return address.ok() && !address->ip.is_loopback() && !net::is_mesh_address(address->ip);
}

std::vector<std::string> caller_gaps(const Result<model::FlowsResponse>& record) {
  if (!record.ok()) return {"it is not readable: " + record.error().message};
  std::vector<std::string> gaps;
  for (const model::RecordGap& gap : model::coverage_of(*record).gaps)
    if (!gap.paths_only) gaps.push_back(gap.text);
  return gaps;
}

Result<CaptureFacts> read_capture_facts(Client& client, const Sight& sight, const std::string& name) {
  MESH_TRY(self, read_self(client));
  CaptureFacts facts;
  EvidenceByService evidence;
  for (const SeenCall& call : sight.calls)
    if (!call.service.empty() && is_affected_by_capture(call))
      evidence.emplace(model::fold_name(call.service), "it connects to " + call.address);
  if (!sight.own_address.empty())
    evidence.emplace(model::fold_name(name), "it connects to " + sight.own_address);
  const std::set<std::string> unattributed = add_recorded_calls(client, self, sight, evidence, facts);
  for (const auto& [service, why] : evidence) {
    MESH_TRY(callee, callee_of(client, name, service));
    MESH_TRY(instances, instances_of(client, self, service));
    callee.evidence = why;
    callee.unavailable = is_unavailable(instances);
    if (!instances.empty()) facts.callees.push_back(std::move(callee));  // the record outlasts a service
  }
  MESH_TRY(services, client.get_json("/v1/catalog/services?stale&registered"));
  const JsonMembers& names = services.members();
  if (names.size() > kServicesAskedMax)
    facts.gaps.push_back(
        fmt::format("only {} of the {} services were checked", kServicesAskedMax, names.size()));
  std::size_t inspected = 0;
  for (std::size_t i = 0; i < std::min(names.size(), kServicesAskedMax); ++i) {
    const std::string service = model::fold_name(names[i].first);
    if (evidence.contains(service) || !model::is_mesh_name(service, true)) continue;
    MESH_TRY(callee, callee_of(client, name, service));
    if (callee.allowed) continue;
    callee.called_by_host = unattributed.contains(service);
    if (++inspected <= kDenialsInspectedMax) {
      MESH_TRY(instances, instances_of(client, self, service));
      if (std::ranges::none_of(instances, can_be_called_directly)) continue;
      // A service calls itself only as a cluster, whose members are pinned.
      const auto is_other_member = [](const Registered& one) {
        return !one.on_this_host && model::has_dialed_directly(one.instance);
      };
      if (model::same_name(service, name) && std::ranges::none_of(instances, is_other_member)) continue;
    }
    facts.callees.push_back(std::move(callee));
  }
  return facts;
}

CaptureReview review_capture(const Sight& sight, const std::string& name, const CaptureFacts& facts) {
  CaptureReview review;
  for (const Callee& callee : facts.callees) {
    if (callee.evidence.empty()) {
      if (!callee.allowed) review.denying.push_back(callee.service);
      if (!callee.allowed && callee.called_by_host)
        review.blockers.push_back(fmt::format(
            "an unidentified process on this host calls {0} directly, and {0} would deny this unit; run "
            "'meshctl intentions "
            "allow {1} {2}', or 'meshctl capture on {3}' if the calls are not the unit's",
            callee.service, shell_word(name), shell_word(callee.service), shell_word(sight.unit)));
    } else if (!callee.allowed) {
      review.blockers.push_back(denial_blocker(name, callee));
    } else if (callee.unavailable) {
      review.blockers.push_back(
          fmt::format("its calls to {} would fail ({}), because no instance is healthy; "
                      "see 'meshctl health {}'",
                      callee.service, callee.evidence, shell_word(callee.service)));
    }
  }
  const std::string denying = shortened_list(review.denying);
  const bool calls_unknown = !sight.timer.empty() && sight.calls.empty() && !facts.in_record;
  if (!denying.empty() && !facts.record_gaps.empty())
    review.blockers.push_back(
        fmt::format("the record of callers is incomplete ({}), and these services would deny it: {}; close "
                    "the gap, or run "
                    "'meshctl capture on {}' if it calls none of them",
                    fmt::join(facts.record_gaps, "; "), denying, shell_word(sight.unit)));
  else if (!denying.empty() && calls_unknown)
    review.blockers.push_back(
        fmt::format("none of its calls has been seen, and these services would deny it: {}; run 'meshctl "
                    "protect --observe "
                    "SERVICE' for those that it calls, and let it run once; if it calls none of them, run "
                    "'meshctl capture "
                    "on {}'",
                    denying, shell_word(sight.unit)));
  else if (!denying.empty())
    review.warnings.push_back(fmt::format(
        "{} was not seen to call these services, and they deny it once it is captured: {}. If it does "
        "call one, run 'meshctl protect --observe SERVICE'",
        sight.unit, denying));
  std::vector<std::string> unregistered;
  for (const SeenCall& call : sight.calls)
    if (call.service.empty() && is_affected_by_capture(call)) unregistered.push_back(call.address);
  if (!unregistered.empty())
    review.warnings.push_back(fmt::format(
        "{} also connects to {}, outside the mesh. Before you adopt an application there, run 'meshctl "
        "intentions allow {} SERVICE', because its calls are captured from then on",
        sight.unit, shortened_list(unregistered), shell_word(name)));
  if (denying.empty())
    for (const std::string& gap : facts.record_gaps)
      review.warnings.push_back("the record of callers is incomplete: " + gap);
  review.warnings.insert(review.warnings.end(), facts.gaps.begin(), facts.gaps.end());
  for (std::string& line : review.blockers) line = printable(line);
  for (std::string& line : review.warnings) line = printable(line);
  return review;
}

}  // namespace mesh::cli
