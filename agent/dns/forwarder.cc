#include "agent/dns/forwarder.h"

#include <algorithm>

#include "agent/dns/relay.h"
#include "base/ascii.h"
#include "base/telemetry/log.h"
#include "net/loop/loop.h"

namespace mesh::dns {
namespace {

constexpr std::size_t kIdSize = 2;
constexpr std::size_t kZoneLabelsMax = 4;
constexpr std::int64_t kZoneLoadMargin = kForwardsInFlightMax / 8;

ForwarderOptions bounded(ForwarderOptions options) {
  CHECK(!options.recursors.empty(), "a forwarder without recursors");
  if (options.recursors.size() > kRecursorsMax) {
    LOG_WARN("dns recursors beyond the limit are ignored", {"given", options.recursors.size()}, {"used", kRecursorsMax});
    options.recursors.resize(kRecursorsMax);
  }
  return options;
}

std::uint16_t id_of(ByteView packet) { return read_be16(packet); }

std::string key_of(ByteView forwarded, bool over_tcp) { return std::string(forwarded.substr(kIdSize)) + (over_tcp ? 't' : 'u'); }

Bytes with_id(Bytes packet, std::uint16_t id) {
  store_be16(packet.data(), id);
  return packet;
}

}  // namespace

Forwarder::Forwarder(net::Loop& loop, ForwarderOptions options, std::uint64_t seed, MetricRegistry* metrics)
    : loop_(loop),
      options_(bounded(std::move(options))),
      rng_(seed) {
  if (metrics == nullptr) return;
  asked_ = metrics->counter({.name = "meshd_dns_forwards_total", .help = "DNS queries forwarded to recursors."});
  cached_ = metrics->counters({.name = "meshd_dns_forwards_cached_total", .help = "DNS queries answered from the recursor cache.", .labels = {"state"}});
  shared_ = metrics->counter({.name = "meshd_dns_forwards_shared_total",
                              .help = "DNS queries coalesced with an identical query in flight."});
  loops_ = metrics->counter({.name = "meshd_dns_forward_loops_total",
                             .help = "Forwarded DNS queries that failed after an identical query arrived, "
                                     "which suggests a forwarding loop."});
  failures_ = metrics->counters({.name = "meshd_dns_forward_failures_total",
                                 .help = "Forwarded DNS queries that got no response.",
                                 .labels = {"reason"}});
  time_ = metrics->histogram({.name = "meshd_dns_forward_seconds", .help = "Recursor response time."},
                             HistogramScale::latency());
}

Forwarder::~Forwarder() = default;

void Forwarder::ask(ByteView query, bool over_tcp, OnReply on_reply) {
  const Bytes forwarded = without_cookie(query);
  const std::string key = key_of(forwarded, over_tcp);
  if (auto kept = cache_.fresh(loop_.now(), key)) {
    cached_.with({"fresh"}).add();
    return later(std::move(on_reply), with_id(std::move(*kept), id_of(query)));
  }
  const auto found = relays_.find(key);
  if (found != relays_.end()) {
    if (found->second.waiters.size() >= kForwardWaitersMax) return refuse(std::move(on_reply), "too many identical queries are pending");
    shared_.add();
    found->second.waiters.push_back({id_of(query), std::move(on_reply)});
    return;
  }
  Zones zones = zones_of(query);
  if (relays_.size() >= kForwardsInFlightMax && !evict_for(zones)) return refuse(std::move(on_reply), "too many queries in flight");
  Pending& pending = relays_[key];
  pending.zones = std::move(zones);
  pending.waiters.push_back({id_of(query), std::move(on_reply)});
  start(key, forwarded, over_tcp);
}

std::optional<Bytes> Forwarder::stale_reply(ByteView query, bool over_tcp) {
  auto kept = cache_.stale(loop_.now(), key_of(without_cookie(query), over_tcp));
  return kept ? std::optional(with_id(std::move(*kept), id_of(query))) : std::nullopt;
}

// A key begins with the packet after its ID, and the question follows the header.
bool Forwarder::is_asking(ByteView query) const {
  const Question question = parse_query(query).question;
  const std::string_view name = question.name.wire();
  return std::ranges::any_of(relays_, [&](const auto& entry) {
    const std::string_view asked = std::string_view(entry.first).substr(kHeaderSize - kIdSize);
    return asked.size() >= name.size() + 2 && same_text(asked.substr(0, name.size()), name) && read_be16(asked.substr(name.size())) == question.type;
  });
}

Forwarder::Zones Forwarder::zones_of(ByteView query) {
  const Name name = parse_query(query).question.name;
  Zones zones;
  for (std::size_t labels = 2; labels <= std::min(kZoneLabelsMax, name.label_count()); ++labels) {
    std::string zone(name.wire().substr(name.offset(name.label_count() - labels)));
    std::ranges::transform(zone, zone.begin(), [](char c) { return to_lower(c); });
    zones.push_back(zones_.find_or_create(zone));
  }
  return zones;
}

// Among equals, a young question is kept: otherwise none would live long enough for its answer.
bool Forwarder::evict_for(const Zones& newcomer) {
  const auto load = [](const Zones& zones) {
    std::int64_t sum = 1;
    for (const auto& zone : zones) sum += zone.use_count();
    return sum;
  };
  const MonoTime now = loop_.now();
  const auto victim = std::ranges::max_element(relays_, {}, [&](const auto& entry) { return (now - entry.second.started) * load(entry.second.zones); });
  Pending& pending = victim->second;
  const Duration age = now - pending.started;
  if (age < kForwardEvictionAge && load(pending.zones) < load(newcomer) + kZoneLoadMargin) return false;
  // Under a flood no question lives until its timeout, and a dead recursor would never be passed over.
  const net::Address* recursor = pending.relays.front()->recursor();
  if (recursor != nullptr && age >= kForwardHedgeTime && now - answered_at_[*recursor] >= options_.attempt_time) silent_.insert(*recursor);
  const auto stale = cache_.stale(now, victim->first);
  if (stale) cached_.with({"stale"}).add();
  for (Waiter& waiter : pending.waiters) {
    if (stale) later(std::move(waiter.on_reply), with_id(*stale, waiter.id));
    else refuse(std::move(waiter.on_reply), "too many queries in flight");
  }
  relays_.erase(victim);
  return true;
}

void Forwarder::start(const std::string& key, ByteView query, bool over_tcp) {
  asked_.add();
  Pending& pending = relays_[key];
  pending.started = loop_.now();
  std::vector<net::Address> order = options_.recursors;
  if (options_.strategy == model::RecursorStrategy::Random) rng_.shuffle(std::span(order));
  std::stable_partition(order.begin() + 1, order.end(), [this](const net::Address& one) { return !silent_.contains(one); });
  if (order.size() > 1 && (options_.strategy == model::RecursorStrategy::Parallel || silent_.contains(order.front()))) {
    pending.hedge = std::make_unique<net::Timer>(loop_, [this, key, others = std::vector(order.begin() + 1, order.end()), query = Bytes(query), over_tcp] { relay(key, others, query, over_tcp); });
    pending.hedge->start_after(kForwardHedgeTime);
  }
  relay(key, std::move(order), query, over_tcp);
}

void Forwarder::relay(const std::string& key, std::vector<net::Address> recursors, ByteView query, bool over_tcp) {
  relays_[key].relays.push_back(std::make_unique<Relay>(loop_, std::move(recursors), options_, query, over_tcp, silent_,
                                                        [this, key](Result<Bytes> reply) { finished(key, std::move(reply)); }));
}

void Forwarder::refuse(OnReply on_reply, std::string_view why) {
  failures_.with({code_name(Code::Overloaded)}).add();
  later(std::move(on_reply), error(Code::Overloaded, "while querying recursors: {}", why));
}

void Forwarder::later(OnReply on_reply, Result<Bytes> reply) {
  loop_.defer(callbacks_.bind([on_reply = std::move(on_reply), reply = std::move(reply)]() mutable {
    on_reply(std::move(reply));
  }));
}

void Forwarder::finished(const std::string& key, Result<Bytes> reply) {
  const bool answered = reply.ok() && !is_refusal(*reply);
  if (!answered && ++relays_[key].failed < relays_[key].relays.size()) return;
  auto node = relays_.extract(key);
  Pending pending = std::move(node.mapped());
  if (reply.ok()) {
    time_.observe(loop_.now() - pending.started);
    if (const net::Address* recursor = pending.relays.front()->recursor(); recursor != nullptr && pending.relays.size() == 1)
      answered_at_[*recursor] = loop_.now();
  } else {
    failures_.with({code_name(reply.error().code)}).add();
    if (reply.error().code == Code::Timeout && pending.waiters.size() > 1) {
      loops_.add();
      LOG_WARN("possible DNS forwarding loop; check whether a recursor forwards to this agent",
               {"waiting", pending.waiters.size()}, {"error", reply.error()});
    }
  }
  if (answered) {
    if (options_.cache) cache_.put(loop_.now(), node.key(), *reply);
  } else if (auto kept = cache_.stale(loop_.now(), node.key())) {
    cached_.with({"stale"}).add();
    reply = std::move(*kept);
  }
  // A completion may destroy this forwarder.
  const net::CallbackScope::StackWatch alive(callbacks_);
  for (Waiter& waiter : pending.waiters) {
    if (!alive()) return;
    waiter.on_reply(reply.ok() ? Result<Bytes>(with_id(*reply, waiter.id)) : Result<Bytes>(reply.error()));
  }
}

bool is_reply_to(ByteView reply, std::uint16_t id, const Question& question) {
  Reader reader(reply);
  const auto header = reader.header();
  if (!header || !header->is_response() || header->opcode() != 0 || header->id != id) return false;
  if (header->question_count == 0) return (header->flags & 0xf) == static_cast<unsigned>(Rcode::FormErr);
  const auto own = header->question_count == 1 ? reader.question() : std::nullopt;
  return own && own->name.equals(question.name) && own->type == question.type && own->klass == question.klass;
}

}  // namespace mesh::dns
