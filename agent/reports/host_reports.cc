#include "agent/reports/host_reports.h"

#include <algorithm>
#include <limits>
#include <set>

#include "agent/doctor/findings.h"
#include "agent/doctor/look.h"
#include "agent/doctor/reverted_servers.h"

namespace mesh::agent {
namespace {

constexpr Duration kHostReportTimeout = seconds(5);
constexpr Duration kHostReportRetry = seconds(2);
constexpr Duration kEarlyReportGap = minutes(1);
// Reverted servers send this host no catalog, but have a leader that accepts its report.
constexpr std::uint64_t kRevertedServersTerm = std::numeric_limits<std::uint64_t>::max();

bool is_present_fault(const model::Finding& finding) {
  const model::Reported reported = finding.check->reported;
  return finding.level == model::FindingLevel::Error
             ? reported != model::Reported::Never
             : finding.level == model::FindingLevel::Warning && reported == model::Reported::Warnings;
}

Duration refresh_granted(const Bytes& reply) {
  const auto receipt = decode<model::HostReportReceipt>(reply);
  return receipt.ok() ? std::min(receipt->refresh, model::kHostReportRefreshMax) : Duration{};
}

}  // namespace

LocalChecks run_local_checks(DoctorFacts facts, bool server) {
  // Finding a port's owner scans /proc.
  if (!facts.has_unopened_listener) facts.ports.clear();
  facts.dns.reset();  // queries the resolver
  facts.servers.reset();
  facts.client_ip.undecided.clear();  // only for advice, which needs the user database
  const DescriptorUsage descriptors = own_descriptor_usage();
  (void)look_at_host(facts);  // a check that could not run is not a fault
  // A port may have several candidate addresses, and one listener is enough.
  std::set<std::pair<std::string, std::uint16_t>> listening;
  for (const ServiceFact& service : facts.services)
    if (service.listens && !service.unverified) listening.emplace(service.id, service.where.port);
  std::vector<ServiceFact> services = std::exchange(facts.services, {});
  for (const ServiceFact& service : services)
    if (!listening.contains({service.id, service.where.port})) facts.services.push_back(service);
  std::vector<model::Finding> findings = findings_of(facts);
  doctor::account_for_shortage(findings, descriptors, server);
  return {std::move(findings), std::move(services)};
}

bool HostFaults::update(std::vector<model::Finding> findings, MonoTime now) {
  auto previous = std::exchange(faults_, {});
  bool changed = false;
  for (model::Finding& finding : findings) {
    std::pair key(finding.check.text(), finding.where);
    if (!is_present_fault(finding) || faults_.contains(key)) continue;
    Fault fault{std::move(finding), now};
    if (const auto old = previous.extract(key)) {
      fault.since = old.mapped().since;
      fault.confirmed = now - fault.since >= kHostFaultConfirmation;
      if (fault.confirmed && (!old.mapped().confirmed || old.mapped().finding.level != fault.finding.level))
        changed = true;
    }
    faults_.emplace(std::move(key), std::move(fault));
  }
  return changed || std::ranges::any_of(previous, [](const auto& ended) { return ended.second.confirmed; });
}

std::vector<model::ReportedFinding> HostFaults::confirmed(MonoTime now) const {
  std::vector<model::ReportedFinding> findings;
  for (const model::FindingLevel level : {model::FindingLevel::Error, model::FindingLevel::Warning})
    for (const auto& [key, fault] : faults_)
      if (fault.confirmed && fault.finding.level == level && findings.size() < model::kHostFindingsMax)
        findings.push_back({fault.finding, now - fault.since});
  return findings;
}

bool HostFaults::has_unconfirmed() const {
  return std::ranges::any_of(faults_, [](const auto& fault) { return !fault.second.confirmed; });
}

bool InstanceRestarts::update(const std::vector<ServiceFact>& services, MonoTime now) {
  auto previous = std::exchange(inodes_, {});
  std::set<std::string_view> restarted;
  for (const ServiceFact& service : services) {
    if (service.udp) continue;
    auto known = previous.extract({service.id, service.where});
    if (!known) {
      inodes_.emplace(std::pair(service.id, service.where), service.inode);
      continue;
    }
    if (service.inode != 0 && known.mapped() != 0 && known.mapped() != service.inode)
      restarted.insert(service.id);
    if (service.inode != 0) known.mapped() = service.inode;
    inodes_.insert(std::move(known));
  }
  for (const std::string_view id : restarted) restarts_.emplace_front(id, now);
  if (restarts_.size() > model::kHostRestartsMax) restarts_.resize(model::kHostRestartsMax);
  return !restarted.empty();
}

std::vector<model::InstanceRestart> InstanceRestarts::recent(MonoTime now) const {
  std::vector<model::InstanceRestart> listed;
  for (const auto& [id, time] : restarts_)
    if (now - time <= model::kRestartReportPeriod) listed.push_back({id, now - time});
  return listed;
}

HostReports::HostReports(net::Loop& loop, net::RpcChannel& servers, UniqueFunction<DoctorFacts()> facts,
                         UniqueFunction<std::vector<model::Finding>()> other_findings)
    : loop_(loop),
      servers_(servers),
      facts_(std::move(facts)),
      other_findings_(std::move(other_findings)),
      started_(loop.now()),
      check_timer_(loop, [this] { check(); }),
      send_timer_(loop, [this] { send(); }),
      shift_timer_(loop, [this] { send(); }),
      queue_(loop.ref(), net::WorkerPool::blocking()) {
  if (!facts_) return;
  check_timer_.start_after(kHostCheckInterval);
  resources_ = std::make_unique<resources::ResourceWatch>(loop, [this] { on_shift(); });
}

void HostReports::on_view(const AgentView& view) {
  if (resources_ != nullptr) resources_->on_view(view);
  const model::Server* server = view.catalog.server_on(view.local.node().id);
  server_ = server != nullptr;
  leader_ = server_ && server->address == view.leader;
  std::uint64_t term = view.has_leader() ? view.term : 0;
  if (doctor::is_ahead_of_servers(view)) term = kRevertedServersTerm;
  if ((term == kRevertedServersTerm) != (term_ == kRevertedServersTerm)) check_soon();
  if (std::exchange(term_, term) != term) send_timer_.start_after(Duration{});
}

void HostReports::check_soon() {
  if (check_timer_.deadline() != kNever) check_timer_.start_after(Duration{});
}

std::vector<MemoryKillFact> HostReports::memory_kills() const {
  return resources_ != nullptr ? resources_->memory_kills() : std::vector<MemoryKillFact>();
}

// One new shift a minute is reported immediately. Others wait until the last report is 10 s old.
void HostReports::on_shift() {
  if (loop_.now() < next_early_report_) return shift_timer_.start_at(sent_ + model::kHostReportRefresh);
  next_early_report_ = loop_.now() + kEarlyReportGap;
  send();
}

void HostReports::check() {
  DoctorFacts facts = facts_();
  if (!leader_) {  // these are the same on every host
    facts.keys.reset();
    facts.authority_ends.reset();
  }
  auto job = [facts = std::move(facts), server = server_]() mutable {
    return run_local_checks(std::move(facts), server);
  };
  queue_.run(std::move(job), [this](LocalChecks checks) {
    if (other_findings_) doctor::append(checks.findings, other_findings_());
    const bool restarted = restarts_.update(checks.services, loop_.now());
    if (faults_.update(std::move(checks.findings), loop_.now()) || restarted) send();
    check_timer_.start_after(faults_.has_unconfirmed() ? kHostFaultConfirmation : kHostCheckInterval);
  });
}

void HostReports::send() {
  if (term_ == 0) return;
  model::HostReport report;
  if (facts_)
    report = {true, loop_.now() - started_, faults_.confirmed(loop_.now()), restarts_.recent(loop_.now()),
              resources_->reports()};
  model::sanitize(report);
  const Duration refresh = report.enabled ? model::kHostReportRefresh : model::kDisabledHostReportRefresh;
  send_timer_.stop();
  shift_timer_.stop();
  sent_ = loop_.now();
  call_ = servers_.call(
      {model::kHostReportPath}, encode(report), loop_.now() + kHostReportTimeout,
      [this, refresh](const Result<Bytes>& reply) {
        if (reply.ok()) return send_timer_.start_after(std::max(refresh, refresh_granted(*reply)));
        const bool is_released = reply.error().code == Code::Unsupported;
        send_timer_.start_after(is_released ? model::kDisabledHostReportRefresh : kHostReportRetry);
      });
}

}  // namespace mesh::agent
