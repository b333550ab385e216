#include "tests/sim/peering/peer_network.h"

#include "base/hash.h"
#include "federation/peer_trust.h"
#include "server/peering/site.h"
#include "tests/sim/outcome.h"

namespace mesh::sim {

namespace {

constexpr const char* kHubAddress = "192.0.2.1:8304";

constexpr Duration site_write_time(std::size_t rows) {
  return milliseconds(2) + microseconds(10 * static_cast<std::int64_t>(rows));
}

// Computed without the code under test. An imported catalog passes `all`.
std::uint64_t export_digest(const model::Catalog& catalog, bool all) {
  std::set<std::string> listed;
  if (const auto* entry = catalog.config_entry(model::ConfigKind::ExportedServices, "default"))
    for (const model::GatewayBackend& service : entry->services) listed.insert(service.name);
  std::uint64_t digest = 0;
  for (const model::ServiceSummary& service : catalog.services()) {
    if (!all && !listed.contains("*") && !listed.contains(service.name)) continue;
    for (const model::InstanceView& view : catalog.instances_of(service.name))
      digest += xxh3_64(view.node->name + service.name, view.instance->weights.passing * 100 +
                                                            view.checks.size() * 10 +
                                                            static_cast<std::size_t>(view.status));
  }
  return digest;
}

}  // namespace

PeerNetwork::PeerNetwork(std::size_t sites, Rng rng) : rng_(rng) {
  for (std::size_t number = 0; number < sites; ++number)
    hosts_.emplace_back(number, rng_.fork()).site.set_time(wall());
  for (std::size_t number = 1; number < sites; ++number) {
    model::PeeringSettings settings;
    settings.external_addresses = {kHubAddress};
    const Bytes secret = site(0).invite(site(number), settings);
    settings.external_addresses = {"10.0.0.1:8304"};
    site(number).join(site(0), secret, settings);
    links_.push_back({0, number});
    links_.push_back({number, 0});
  }
}

PeerNetwork::Link& PeerNetwork::link(std::size_t importer, std::size_t exporter) {
  return links_.at(importer == 0 ? 2 * exporter - 2 : 2 * importer - 1);
}

void PeerNetwork::write(std::size_t number, model::Command command) {
  site(number).must_apply(std::move(command));
  record(number);
}

void PeerNetwork::record(std::size_t number) {
  hosts_.at(number).history.insert(export_digest(site(number).catalog(), false));
}

void PeerNetwork::run_for(Duration time, Duration tick) {
  for (const MonoTime end = now_ + time; now_ < end;) {
    now_ += tick;
    for (std::size_t number = 0; number < hosts_.size(); ++number) step_log(number);
    for (std::size_t number = 1; number < hosts_.size(); ++number) step_gateway(number);
    for (Link& one : links_) step_link(one);
  }
}

void PeerNetwork::step_log(std::size_t number) {
  Host& host = hosts_.at(number);
  host.site.set_time(wall());
  if (const auto command = std::exchange(host.proposal, std::nullopt)) commit(number, *command);
  host.scheduler.update(host.site.catalog(), now_);
  // Takes all that the scheduler offers. A local write that arrives now would wait behind it.
  host.log_free_at = now_;
  while (auto command = host.scheduler.next(host.site.catalog(), now_, wall())) {
    const std::size_t rows = command->peer_import() ? command->peer_import()->rows.size() : 0;
    if (!host.row_budget.try_charge(now_, TokenBucket::cost(rows, server::kImportRowsPerSecondMax)))
      violation("site {} imports more than {} rows per second", number, server::kImportRowsPerSecondMax);
    host.log_free_at += site_write_time(rows);
    longest_local_wait_ = std::max(longest_local_wait_, host.log_free_at - now_);
    if (host.proposal || longest_local_wait_ > site_write_time(model::kImportBatchRowsMax))
      violation("a local write at site {} waits for more than one import batch", number);
    host.proposal = std::move(command);
  }
}

void PeerNetwork::commit(std::size_t number, const model::Command& command) {
  Host& host = hosts_.at(number);
  const bool lost = loses_acknowledgments_ && rng_.chance(1, 8);
  Status status;
  if (!lost || rng_.chance(1, 2)) status = host.site.apply(command);
  if (lost) status = error(Code::Unavailable, "the outcome is unknown");
  TRACE(*this, "  site {}: {} {}", number, enum_text(command.kind),
        status.ok() ? "" : status.error().message);
  host.scheduler.finished(status, host.log_free_at);
  if (!command.peer_import()) return;
  for (Link& one : links_) {
    if (one.importer != number || site(one.exporter).name() != command.peer_import()->name) continue;
    ++one.import_writes;
    const model::Catalog* imported = host.site.catalog().imported(command.peer_import()->name);
    if (imported != nullptr && !hosts_.at(one.exporter).history.contains(export_digest(*imported, true)))
      violation("site {} shows a state that site {} never exported", number, one.exporter);
  }
}

server::Importer* PeerNetwork::importer_of(const Link& link) {
  const model::Peering* peering = site(link.importer).catalog().peering(site(link.exporter).name());
  return peering == nullptr ? nullptr : hosts_.at(link.importer).scheduler.importer(peering->id);
}

// One message in a hundred needs a retransmission, which also holds up those behind it.
MonoTime PeerNetwork::arrival() { return now_ + milliseconds(rng_.chance(1, 100) ? 300 : 50); }

void PeerNetwork::step_link(Link& link) {
  server::Importer* importer = importer_of(link);
  if (importer == nullptr) return;
  const TestSite& source = site(link.exporter);
  const model::Peering& peering = site(link.importer).peering(source);
  if (!importer->check(peering, now_).ok()) link.stream.reset();
  if (importer->wants_stream(now_)) {
    link.stream.reset();
    if (const Status connected = connect(link); !connected.ok())
      return importer->closed(connected.error(), now_);
    const model::PeerWatchRequest request = importer->open(peering, now_);
    link.stream.emplace(link.ignores_quota ? model::PeerWatchRequest{UINT64_MAX, UINT64_MAX} : request);
    link.updates.clear();
  }
  if (const auto probe = importer->next_probe(now_)) link.probe.emplace(arrival(), probe->id);
  const model::Peering* reverse = source.catalog().peering(site(link.importer).name());
  if (!link.stream || partitioned_ || reverse == nullptr || !reverse->is_trusted()) return;

  if (link.probe && link.probe->first <= now_) link.stream->confirm(link.probe->second);
  link.projection.update(source.catalog(), *reverse);
  if (const auto update = link.stream->next(link.projection))
    link.updates.emplace_back(arrival(), mesh::encode(*update));
  for (; link.stream && !link.updates.empty() && link.updates.front().first <= now_;
       link.updates.pop_front()) {
    const Status received = importer->receive(link.updates.front().second, now_);
    if (received.ok()) continue;
    if (!link.ignores_quota) violation("site {}: {}", link.importer, received.error().message);
    link.stream.reset();
  }
}

void PeerNetwork::step_gateway(std::size_t number) {
  Host& host = hosts_.at(number);
  const model::Peering* peering = host.site.catalog().peering(site(0).name());
  if (partitioned_ || peering == nullptr) close_gateway_links(host);
  if (peering == nullptr) return;
  host.dialing.set_addresses(federation::link_addresses(host.site.catalog(), *peering, ""));
  for (const federation::LinkSlot& slot : host.dialing.take_due(now_)) {
    if (partitioned_ || slot.address != kHubAddress) {
      host.dialing.on_down(slot, now_);
    } else {
      host.dialing.on_up(slot, now_);
      host.gateway_links.insert(slot);
    }
  }
}

void PeerNetwork::close_gateway_links(Host& host) {
  for (const federation::LinkSlot& slot : std::exchange(host.gateway_links, {}))
    host.dialing.on_down(slot, now_);
}

Status PeerNetwork::connect(const Link& link) {
  const Host& dialer = hosts_.at(std::max(link.importer, link.exporter));
  if (!dialer.gateway_links.contains({.address = kHubAddress, .reverse = link.importer == 0}))
    return error(Code::Unavailable, "no link");
  MESH_TRY_STATUS(verify(link.importer, link.exporter, site(link.exporter).issue("")));
  return verify(link.exporter, link.importer, site(link.importer).issue(""));
}

Status PeerNetwork::verify(std::size_t verifier, std::size_t owner, const std::string& chain) {
  const model::Peering* peering = site(verifier).catalog().peering(site(owner).name());
  if (peering == nullptr) return error(Code::Unauthenticated, "unknown cluster");
  MESH_TRY(trust, federation::PeerTrust::of(*peering));
  MESH_TRY(leaf, trust->bundle()->verify(chain, wall()));
  MESH_TRY_STATUS(trust->verify(leaf));
  return {};
}

void PeerNetwork::break_stream(Link& link) {
  TRACE(*this, "the stream from site {} to site {} breaks", link.exporter, link.importer);
  server::Importer* importer = importer_of(link);
  if (link.stream && importer != nullptr)
    importer->closed(error(Code::Unavailable, "connection reset"), now_);
  link.stream.reset();
}

void PeerNetwork::elect(std::size_t number) {
  TRACE(*this, "site {} has a new leader", number);
  Host& host = hosts_.at(number);
  const auto command = std::exchange(host.proposal, std::nullopt);
  if (command && rng_.chance(1, 2)) commit(number, *command);
  host.scheduler = {};
}

// The peers are not notified: their streams fall silent.
void PeerNetwork::cold_boot(std::size_t number) {
  TRACE(*this, "site {} boots", number);
  elect(number);
  site(number).reload();
  hosts_.at(number).dialing = federation::LinkSchedule(rng_.fork());
  for (Link& one : links_) {
    if (one.exporter != number) continue;
    one.stream.reset();
    one.projection = {};
    close_gateway_links(hosts_.at(std::max(one.importer, one.exporter)));
  }
}

std::string PeerNetwork::difference(std::size_t importer, std::size_t exporter) {
  const TestSite& source = site(exporter);
  const model::Peering& peering = site(importer).peering(source);
  if (peering.status.state != model::PeeringState::Active)
    return fmt::format("{} {}", enum_text(peering.status.state), peering.status.error);
  if (peering.remote != server::local_site(source.catalog(), source.peering(site(importer)).settings))
    return "the roots or gateways differ";
  const model::Catalog& imported = *site(importer).catalog().imported(source.name());
  return export_digest(imported, true) == export_digest(source.catalog(), false) ? "" : "the services differ";
}

}  // namespace mesh::sim
