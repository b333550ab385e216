#include "daemon/doctor_run.h"

#include <utility>

#include "agent/doctor/balanced_capture.h"
#include "agent/doctor/bypasses.h"
#include "agent/doctor/chains.h"
#include "agent/doctor/clocks.h"
#include "agent/doctor/cluster.h"
#include "agent/doctor/findings.h"
#include "agent/doctor/gateway_certificates.h"
#include "agent/doctor/listeners.h"
#include "agent/doctor/look.h"
#include "agent/doctor/memory_kills.h"
#include "agent/doctor/peers/peer_references.h"
#include "agent/doctor/peers/peering.h"
#include "agent/doctor/services.h"
#include "agent/doctor/traffic.h"
#include "agent/doctor/udp_senders.h"
#include "daemon/own_paths.h"
#include "daemon/steer/client/counts_query.h"
#include "model/acl/token_secrets.h"

namespace mesh::daemon {
namespace {

namespace doctor = agent::doctor;

constexpr Duration kLeaderStatusTimeout = seconds(2);

// Collects the findings of concurrent checks in a fixed order, and calls `done` when all have arrived.
class ReportSections {
 public:
  ReportSections(const DoctorInput& input, std::size_t count, agent::ExamineDone done)
      : node_(input.facts.node),
        server_(input.files && input.files->server),
        sections_(count),
        missing_(count),
        done_(std::move(done)) {}

  void set(std::size_t section, doctor::Findings findings) {
    sections_[section] = std::move(findings);
    if (--missing_ != 0) return;
    model::Diagnosis diagnosis{node_, {}};
    for (doctor::Findings& part : sections_) doctor::append(diagnosis.findings, std::move(part));
    doctor::account_for_shortage(diagnosis.findings, descriptors_, server_);
    done_(std::move(diagnosis));
  }

 private:
  std::string node_;
  bool server_;
  DescriptorUsage descriptors_ = own_descriptor_usage();  // before the checks open any
  std::vector<doctor::Findings> sections_;
  std::size_t missing_;
  agent::ExamineDone done_;
};

// Consecutive facts about one service port are alternative addresses. A listener on either is enough.
std::vector<agent::ServiceFact> merge_fallback_addresses(const std::vector<agent::ServiceFact>& facts) {
  std::vector<agent::ServiceFact> merged;
  for (const agent::ServiceFact& fact : facts) {
    if (merged.empty() || merged.back().id != fact.id || merged.back().where.port != fact.where.port ||
        merged.back().udp != fact.udp)
      merged.push_back(fact);
    else if (fact.listens && !merged.back().listens)
      merged.back() = fact;
  }
  return merged;
}

doctor::Findings check_bypasses(const DoctorInput& input) {
  doctor::Findings out = doctor::inbound_bypass_findings(input.view->local);
  if (!input.facts.redirects || !input.facts.steering || !input.files || input.snapshot == nullptr ||
      input.snapshot->registered == nullptr)
    return out;
  const auto counts = query_direct_counts(input.files->running.run_dir + "/steer.sock", {});
  if (counts.ok())
    doctor::append(out, doctor::captured_bypass_findings(counts->captures, *input.snapshot->registered));
  else if (counts.error().code != Code::Unavailable)  // the steering check reports that
    out.push_back(model::not_checked("services", "captured applications", counts.error()));
  return out;
}

doctor::Findings run_host_checks(DoctorInput input, std::string_view interface) {
  doctor::Findings out = doctor::task_limit_findings(input.files && input.files->server);
  doctor::append(out, agent::look_at_host(input.facts));
  input.facts.services = merge_fallback_addresses(input.facts.services);
  doctor::append(out, agent::findings_of(input.facts));
  if (input.files) doctor::append(out, check_files(*input.files));
  if (input.files) doctor::append(out, doctor::conntrack_findings());
  if (input.snapshot != nullptr) {
    const model::Config* config = input.files ? &input.files->running : nullptr;  // none in `meshd dev`
    doctor::append(out, check_upstream_sockets(config, *input.snapshot));
    ReservedPaths reserved = config != nullptr ? own_paths(*config) : ReservedPaths();
    doctor::append(
        out, doctor::application_listener_findings(input.view->local, *input.snapshot, std::move(reserved)));
  }
  doctor::append(out, check_bypasses(input));
  doctor::append(out, std::move(input.containers));
  doctor::append(out,
                 doctor::older_udp_sender_findings(input.view->catalog, input.view->local.node().id.text()));
  doctor::append(out, doctor::memory_kill_findings(input.facts.memory_kills));
  doctor::append(out, doctor::health_findings(input.view->local));
  doctor::append(out, doctor::registration_findings(input.view->local));
  if (input.snapshot != nullptr) doctor::append(out, doctor::claim_findings(*input.view, *input.snapshot));
  if (input.snapshot != nullptr)
    doctor::append(out, doctor::gateway_findings(input.view->local, *input.snapshot));
  if (input.facts.captures) doctor::append(out, doctor::capture_findings(input.view->catalog));
  if (input.facts.redirects) doctor::append(out, doctor::balanced_capture_findings(input.view->catalog));
  doctor::append(out, doctor::mixed_dialing_findings(input.view->catalog));
  doctor::append(out, doctor::older_caller_findings(input.view->catalog));
  doctor::test_reachability(input.network);
  doctor::append(out, doctor::peer_findings(*input.view, input.network, interface));
  const WallTime server_time = input.facts.now - input.facts.clock_ahead.value_or(Duration{});
  doctor::append(out, doctor::gateway_certificate_findings(*input.view, server_time));
  if (input.snapshot != nullptr) {
    doctor::append(out, doctor::served_certificate_findings(*input.snapshot, server_time));
    doctor::append(out, doctor::public_server_findings(*input.view, *input.snapshot));
  }
  doctor::append(out, doctor::peering_findings(input.view->catalog, server_time));
  doctor::append(out, doctor::chain_findings(input.view->catalog, input.view->local));
  doctor::append(out, doctor::peer_reference_findings(input.view->catalog));
  return out;
}

// The hop from a client to its agent. These are warnings because clients of an upstream `bind` need neither
// DNS nor steering.
doctor::Findings check_first_hop(const agent::DoctorFacts& all) {
  agent::DoctorFacts facts;
  facts.steering = all.steering;
  facts.dns = all.dns;
  doctor::Findings out = agent::look_at_host(facts);
  doctor::append(out, agent::findings_of(facts));
  for (model::Finding& finding : out) finding.level = std::min(finding.level, model::FindingLevel::Warning);
  return out;
}

}  // namespace

Doctor::Doctor(net::Loop& loop, UniqueFunction<DoctorInput()> gather)
    : loop_(loop), gather_(std::move(gather)), run_timer_(loop, [this] { run_checks(); }) {}

void Doctor::examine(agent::ExamineDone done) {
  if (waiting_.size() >= kDoctorWaitersMax)
    return done(
        error(Code::Overloaded, "too many pending doctor requests ({}); retry later", kDoctorWaitersMax));
  waiting_.push_back(std::move(done));
  if (waiting_.size() == 1) run_timer_.start_at(std::max(next_run_, loop_.now()));
}

void Doctor::run_checks() {
  enum Section : std::uint8_t { Host, Outdated, Servers, Traffic, Count };
  const MonoTime now = loop_.now();
  next_run_ = now + kDoctorIntervalMin;
  DoctorInput input = gather_();
  const std::string interface = doctor::interface_with(input.network.bind);
  const auto report =
      std::make_shared<ReportSections>(input, Count, [this](const Result<model::Diagnosis>& result) {
        for (auto& waiter : std::exchange(waiting_, {})) waiter(result);
      });
  // The host checks report a missing connection or leader.
  const bool has_leader = input.servers != nullptr && input.view->connected && !input.view->leader.empty();
  const bool has_peers = !input.view->catalog.peerings().empty();
  const bool readable_secrets = input.view->catalog.has_readable_secrets();
  if (!has_leader || (!has_peers && !readable_secrets)) {
    report->set(Outdated, {});
  } else {
    input.servers->ask<model::Rollout>(
        {model::kRolloutPath},
        encode(model::RolloutReport{.level = model::kTokenSecretsLevel, .outdated_only = true}),
        now + kLeaderStatusTimeout,
        [report, has_peers, readable_secrets](const Result<model::Rollout>& result) {
          doctor::Findings findings;
          if (result.ok() && has_peers) findings = doctor::outdated_host_findings(result->outdated);
          if (result.ok() && readable_secrets)
            findings.push_back(doctor::readable_secrets_finding(result->outdated));
          report->set(Outdated, std::move(findings));
        });
  }
  if (!has_leader) {
    report->set(Servers, {});
  } else {
    input.servers->ask<model::StatusResponse>(
        {model::kLeaderStatusPath}, encode(model::StatusRequest{}), now + kLeaderStatusTimeout,
        [report](const Result<model::StatusResponse>& status) {
          if (status.ok()) {
            doctor::Findings findings = doctor::server_findings(*status);
            doctor::append(findings, doctor::cluster_time_findings(*status));
            return report->set(Servers, std::move(findings));
          }
          report->set(Servers, {doctor::warning({"servers", "the leader"},
                                                "did not report server health: " + status.error().message,
                                                "run 'systemctl start meshd-server' on any server that is "
                                                "down; 'meshctl members' lists them")});
        });
  }
  if (input.snapshot == nullptr) {
    report->set(Traffic, {});
  } else {
    const auto traffic = std::make_shared<doctor::TrafficCheck>(
        input.snapshot, input.data_plane->failures().list(now), now,
        std::shared_ptr<const model::Catalog>(input.view, &input.view->catalog));
    input.data_plane->probe(traffic->targets(), loop_.ref(),
                            [report, traffic, interface](const std::vector<proxy::ProbeResult>& results) {
                              report->set(Traffic, traffic->findings(results, interface));
                            });
  }
  worker_.run([input = std::move(input),
               interface]() mutable { return run_host_checks(std::move(input), interface); },
              [report](doctor::Findings findings) { report->set(Host, std::move(findings)); });
}

void Doctor::probe(const model::ExplainQuestion& question, agent::ExamineDone done) {
  enum Section : std::uint8_t { Explanation, FirstHop, Hops, Count };
  if (probes_ >= kProbeRequestsMax)
    return done(error(Code::Overloaded, "too many probes in progress ({}); retry later", kProbeRequestsMax));
  DoctorInput input = gather_();
  if (input.data_plane == nullptr)
    return done(error(Code::Precondition, "this host has not joined a mesh, so there is no path to probe"));
  if (input.snapshot == nullptr) return done(error(Code::Unavailable, "this agent has no catalog yet"));
  ++probes_;
  const auto report = std::make_shared<ReportSections>(
      input, Count, [this, done = std::move(done)](Result<model::Diagnosis> result) mutable {
        --probes_;
        done(std::move(result));
      });
  doctor::PathPlan plan = doctor::plan_path(*input.snapshot, question);
  report->set(Explanation, std::move(plan.findings));
  worker_.run([facts = std::move(input.facts)] { return check_first_hop(facts); },
              [report](doctor::Findings findings) { report->set(FirstHop, std::move(findings)); });
  input.data_plane->probe(std::move(plan.targets), loop_.ref(),
                          [report, interface = doctor::interface_with(input.network.bind)](
                              const std::vector<proxy::ProbeResult>& results) {
                            doctor::Findings hops;
                            for (const auto& result : results)
                              doctor::append(hops, doctor::hop_findings(result, interface));
                            report->set(Hops, std::move(hops));
                          });
}

}  // namespace mesh::daemon
