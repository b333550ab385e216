#include "server/problems/host_links.h"

#include "server/problems/baseline.h"
#include "server/problems/problem_text.h"

namespace mesh::server {

constexpr std::size_t kBlockedLinksMax = 1024;
constexpr std::size_t kLossyHostsMax = 16;
constexpr float kLossyShare = 0.04F;  // these two are of the segments
constexpr float kBlockedShare = 0.25F;
constexpr float kLossFade = 0.75F;  // per step
constexpr std::size_t kTimedLinksMax = 32'768;
constexpr float kDelayFloor = 0.005F;  // seconds
constexpr Duration kDelayKept = minutes(2);

static bool nothing_returns(const model::TrafficSlice& host) {
  return host.calls == host.errors && slice_extra(host, model::SliceCount::Received) == 0 &&
         host.errors + host.retried + slice_count(host, model::SliceCount::Stuck) > 0;
}

void HostLinks::add_step(const model::TrafficStep& step) {
  using enum model::TrafficDimension;
  destinations.clear(), callers.clear(), blocked.clear(), zones.clear();
  std::map<std::string_view, Loss> counted;
  const auto score = [this](std::string_view host) {
    const auto found = losses_.find(host);
    return found == losses_.end() ? 0 : found->second.score();
  };
  for (const model::PairCounts& pair : step.pairs) {
    std::set<std::string_view> from;
    std::set<std::string_view> to;
    bool works = true;
    for (const model::TrafficSlice& slice : pair.slices) {
      works = works && slice.errors == 0 && slice.retried == 0;
      if (slice_is(slice, CallerHost)) from.insert(slice.value);
      if (slice_is(slice, Host) && slice.calls > 0) to.insert(slice.value);
    }
    for (const model::TrafficSlice& slice : pair.slices) {
      if (works && slice_is(slice, Zone) && slice.calls > 0) zones[pair.destination].insert(slice.value);
      const HopTally link = HopTally::of_slice(slice);
      if (!slice_is(slice, Host) || link.segments == 0 || slice.value == model::kOtherSlices) continue;
      // A caller retransmits on a blocked link too, although its own network may be fine.
      if (link.retransmits >= std::max(2.0F, kBlockedShare * link.segments) && nothing_returns(slice)) {
        for (const std::string_view host : from) block(host, slice.value);
        continue;
      }
      const auto count = [&](std::string_view host, float part) {
        counted[host].segments += link.segments * part;
        counted[host].retransmits += link.retransmits * part;
      };
      count(slice.value, 1);
      std::string_view worst = slice.value;
      for (const std::string_view host : from)
        if (score(host) > score(worst)) worst = host;
      counted[worst].own += link.retransmits;
      for (const std::string_view host : from)
        if (host != slice.value) count(host, 1 / static_cast<float>(from.size() - from.count(slice.value)));
    }
    // A call within one host does not use the network.
    for (const std::string_view host : to)
      if (works && !from.contains(host)) destinations.emplace(host);
    for (const std::string_view host : from)
      if (works && (!to.contains(host) || (from.size() == 1 && to.size() > 1))) callers.emplace(host);
  }
  for (const auto& [host, loss] : counted)
    if (loss.retransmits > 0) losses_.try_emplace(std::string(host));
  for (auto& [host, loss] : losses_) {
    const Loss& now = counted[host];
    const bool lossy = now.retransmits >= std::max(2.0F, kLossyShare * now.segments);
    loss = {kLossFade * loss.segments + now.segments, kLossFade * loss.retransmits + now.retransmits,
            loss.steps == 0 ? step.start : loss.since, std::clamp(loss.steps + (lossy ? 1 : -1), 0, 4),
            kLossFade * loss.own + now.own};
  }
  std::erase_if(losses_, [](const auto& entry) { return entry.second.retransmits < 0.2F; });
  add_round_trips(step);
}

void HostLinks::add_round_trips(const model::TrafficStep& step) {
  using enum model::TrafficDimension;
  for (const model::PairCounts& pair : step.pairs) {
    std::vector<const model::TrafficSlice*> from;
    std::vector<const model::TrafficSlice*> to;
    for (const model::TrafficSlice& slice : pair.slices) {
      if (slice_extra(slice, model::SliceCount::RoundTrips) == 0 || slice.value == model::kOtherSlices)
        continue;
      if (slice_is(slice, CallerHost)) from.push_back(&slice);
      if (slice_is(slice, Host)) to.push_back(&slice);
    }
    const auto sole = [](const auto& ends) { return ends.size() == 1 ? ends[0]->value : std::string(); };
    for (const model::TrafficSlice* slice : to)
      if (from.size() <= 1 || to.size() > 1)
        add_round_trip({sole(from), slice->value}, HopTally::of_slice(*slice).round_trip(), step.start);
    for (const model::TrafficSlice* slice : from)
      if (from.size() > 1)
        add_round_trip({slice->value, sole(to)}, HopTally::of_slice(*slice).round_trip(), step.start);
  }
  std::erase_if(round_trips_, [&](const auto& link) { return step.start - link.second.seen > minutes(10); });
  delays_.clear();
  if (std::ranges::none_of(round_trips_, [](const auto& link) { return link.second.raised > 0; })) return;
  for (const auto& [ends, link] : round_trips_) {
    for (const std::string& host : {ends.first, ends.second}) {
      if (host.empty() || step.start - link.seen > kDelayKept) continue;
      Delay& delay = delays_[host];
      ++delay.links;
      if (link.raised > 0)
        delay = {delay.links, delay.raised_links + 1, delay.usual + link.usual, delay.raised + link.raised};
    }
  }
}

void HostLinks::add_round_trip(std::pair<std::string, std::string> ends, float time, WallTime start) {
  if (round_trips_.size() >= kTimedLinksMax && !round_trips_.contains(ends)) return;
  RoundTrip& link = round_trips_.try_emplace(std::move(ends), RoundTrip{}).first->second;
  if (start - link.last_usual > hours(24)) link.usual = time;
  const bool raised = time >= std::max(1.3F * link.usual, link.usual + kDelayFloor);
  if (!raised) link.usual += (time - link.usual) / 10;
  link.seen = start;
  (raised ? link.last_raised : link.last_usual) = start;
  if (raised || start - link.last_raised > kDelayKept) link.raised = raised ? time : 0;
}

std::optional<model::Problem> HostLinks::slowest(const std::set<std::string>& hosts) const {
  std::vector<std::pair<float, std::string>> ranked;
  for (const std::string& host : hosts)
    if (const auto found = delays_.find(host); found != delays_.end() && found->second.raised > 0)
      ranked.emplace_back(found->second.score(), host);
  if (ranked.empty()) return std::nullopt;
  std::ranges::sort(ranked, std::greater{});
  const std::string& host = ranked[0].second;
  const Delay& delay = delays_.at(host);
  // A single link does not show which of its ends is at fault.
  const bool tied = ranked.size() > 1 && ranked[1].first >= 0.95F * ranked[0].first;
  const std::string title = tied
                                ? fmt::format("The network between {} and {} is slow", host, ranked[1].second)
                                : fmt::format("The network of {} is slow", host);
  model::Problem problem =
      basic_problem("node " + host, "network-delay", title,
                    fmt::format("{}: a round trip takes {} instead of {}.", title,
                                rough_seconds(delay.raised / delay.raised_links),
                                rough_seconds(delay.usual / delay.raised_links)),
                    "Check the interface, traffic shaping and route for saturation or a detour.");
  problem.node = host;
  if (tied) problem.named_nodes = {ranked[1].second};
  return problem;
}

std::optional<model::Problem> HostLinks::lossiest(const std::set<std::string>& hosts) const {
  const decltype(losses_)::value_type* worst = nullptr;
  for (const auto& entry : losses_)
    if (hosts.contains(entry.first) && (worst == nullptr || entry.second.score() > worst->second.score()))
      worst = &entry;
  return worst == nullptr ? std::nullopt : std::optional(loss_problem(worst->first, worst->second));
}

void HostLinks::note_blocked(const Breakdown& calls) {
  const SymptomKind kind = calls.total.errors >= 1 ? SymptomKind::Errors : SymptomKind::Retried;
  if (!calls.reason(kind).has(ReasonTrait::Network)) return;
  for (const SliceTally& to : calls.slices) {
    if (to.dimension != model::TrafficDimension::Host || to.errors + to.retried < 1) continue;
    for (const SliceTally& from : calls.slices) {
      const bool fails = from.errors >= 1 || kind == SymptomKind::Retried;
      if (from.dimension == model::TrafficDimension::CallerHost && fails) block(from.value, to.value);
    }
  }
}

void HostLinks::block(std::string_view from, std::string_view to) {
  if (from != to && blocked.size() < kBlockedLinksMax) blocked.emplace(from, to);
}

// Both ends of a link count its losses, but the faulty host has the most, and on all of its links.
std::vector<model::Problem> HostLinks::packet_loss() const {
  std::vector<model::Problem> problems;
  for (const auto& [host, loss] : losses_)
    if (loss.steps >= 3 && loss.own >= loss.retransmits / 2 && problems.size() < kLossyHostsMax)
      problems.push_back(loss_problem(host, loss));
  return problems;
}

model::Problem HostLinks::loss_problem(const std::string& host, const Loss& loss) const {
  std::vector<std::string> hosts{host};  // and the other ends that are as bad
  for (const auto& [name, other] : losses_)
    if (name != host && hosts.size() < kLossyHostsMax && other.own < other.retransmits / 2 &&
        std::abs(other.score() - loss.score()) <= loss.score() / 10)
      hosts.push_back(name);
  const std::string title = fmt::format("The network of {} loses packets", name_list(hosts));
  model::Problem problem =
      basic_problem("node " + host, "packet-loss", title,
                    fmt::format("{}: agents retransmit {:.0f}% of their segments.", title,
                                100 * loss.retransmits / loss.segments),
                    "Check the interface, cable and switch port for errors or saturation.");
  problem.kind = "host";
  problem.node = host;
  problem.since = loss.since;
  problem.named_nodes = hosts;
  return problem;
}

}  // namespace mesh::server
