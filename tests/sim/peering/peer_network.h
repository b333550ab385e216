// Sites whose exporters and importers are connected by simulated streams. Site 0 peers with all others.
#pragma once

#include "base/rng.h"
#include "federation/link_schedule.h"
#include "server/peering/exporter.h"
#include "server/peering/import_scheduler.h"
#include "tests/sim/peering/test_site.h"

namespace mesh::sim {

inline constexpr Duration kSiteTick = milliseconds(20);

class PeerNetwork {
 public:
  // What `importer` receives from `exporter`.
  struct Link {
    std::size_t importer = 0;
    std::size_t exporter = 0;
    bool ignores_quota = false;  // the exporter misbehaves
    std::uint64_t import_writes = 0;
    server::Projection projection{};
    std::optional<server::Exporter> stream{};
    std::deque<std::pair<MonoTime, Bytes>> updates{};
    std::optional<std::pair<MonoTime, std::uint64_t>> probe{};
  };

  // All sites but the first are behind NAT.
  PeerNetwork(std::size_t sites, Rng rng);

  [[nodiscard]] TestSite& site(std::size_t number) { return hosts_.at(number).site; }
  [[nodiscard]] Link& link(std::size_t importer, std::size_t exporter);
  [[nodiscard]] MonoTime now() const { return now_; }
  [[nodiscard]] Duration longest_local_wait() const { return longest_local_wait_; }

  void write(std::size_t number, model::Command command);
  // Must follow any direct change to a site's services or exports.
  void record(std::size_t number);
  void run_for(Duration time, Duration tick = kSiteTick);

  void set_partitioned(bool partitioned) { partitioned_ = partitioned; }
  void set_lost_acknowledgments(bool lost) { loses_acknowledgments_ = lost; }
  void break_stream(Link& link);
  void elect(std::size_t number);
  void cold_boot(std::size_t number);

  [[nodiscard]] Status verify(std::size_t verifier, std::size_t owner, const std::string& chain);
  // Why the import is not ACTIVE and up to date; empty if it is.
  [[nodiscard]] std::string difference(std::size_t importer, std::size_t exporter);

 private:
  struct Host {
    Host(std::size_t number, Rng rng) : site(number), dialing(rng) {}

    TestSite site;
    federation::LinkSchedule dialing;  // its gateway, toward site 0
    std::set<federation::LinkSlot> gateway_links;
    server::ImportScheduler scheduler;
    std::optional<model::Command> proposal;
    MonoTime log_free_at{};
    TokenBucket row_budget{milliseconds(100)};
    std::set<std::uint64_t> history{0};  // digests of all that it has exported
  };

  [[nodiscard]] WallTime wall() const { return kSiteEpoch + now_.time_since_epoch(); }
  [[nodiscard]] server::Importer* importer_of(const Link& link);
  void step_log(std::size_t number);
  void commit(std::size_t number, const model::Command& command);
  void step_gateway(std::size_t number);
  void close_gateway_links(Host& host);
  void step_link(Link& link);
  [[nodiscard]] Status connect(const Link& link);
  [[nodiscard]] MonoTime arrival();

  Rng rng_;
  MonoTime now_{hours(1)};
  std::deque<Host> hosts_;
  std::deque<Link> links_;
  bool partitioned_ = false;
  bool loses_acknowledgments_ = false;
  Duration longest_local_wait_{};
};

}  // namespace mesh::sim
