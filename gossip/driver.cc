#include "gossip/driver.h"

#include <array>
#include <utility>

#include "base/check.h"
#include "base/clock.h"
#include "base/telemetry/log.h"
#include "gossip/driver_key.h"
#include "net/crypto/crypto.h"
#include "net/loop/loop.h"

namespace mesh::gossip {
namespace {

constexpr int kPortTries = 16;                        // a free TCP port may be taken for UDP
constexpr Duration kTellAgainAfter = minutes(1);
constexpr int kReceiveBufferBytes = 1024 * 1024;      // a storm of rumors in a large pool

Status check_attributes(const Attributes& attributes) {
  const std::size_t bytes = encode(attributes).size();
  if (bytes <= kAttributesBytesMax) return {};
  return error(Code::Invalid, "this node's name, version and tags take {} bytes, but gossip allows {}: shorten its tags",
               bytes, kAttributesBytesMax);
}

Rng seeded_rng() {
  const Bytes seed = net::random_bytes(8);
  return Rng(read_be64(seed));
}

Incarnation incarnation_now() {
  const std::int64_t ms = to_millis(wall_now().time_since_epoch());
  return Incarnation(static_cast<std::uint64_t>(std::max<std::int64_t>(ms, 1)));
}

}  // namespace

Result<Keyring> make_keyring(const std::vector<Bytes>& keys) {
  if (keys.empty()) return error(Code::Invalid, "gossip needs at least one key");
  Keyring out;
  for (const Bytes& key : keys) {
    MESH_TRY(sealer, make_sealer(key));
    MESH_TRY_STATUS(out.install(key_id(key), std::move(sealer)));
  }
  return out;
}

PeerAddress to_peer(const net::Address& address) {
  const auto& raw = address.ip.bytes();
  return {Bytes(raw.begin(), raw.begin() + (address.ip.is_v4() ? 4 : 16)), address.port};
}

net::Address from_peer(const PeerAddress& address) {
  CHECK(address.valid(), "no address");
  if (address.ip.size() == 4) return {net::IpAddress::v4(read_be32(address.ip)), address.port};
  std::array<std::uint8_t, 16> raw{};
  std::copy(address.ip.begin(), address.ip.end(), raw.begin());
  return {net::IpAddress::v6(raw), address.port};
}

struct Driver::Metrics {
  explicit Metrics(MetricRegistry& registry);
  void count(const Counts& now);

  struct Row {
    std::uint64_t Counts::*value;
    const char* name;
    const char* help;
    Counter counter{};
  };
  std::array<Row, 12> rows;
  Counter packets_sent;
  Counter packets_received;
  Counter packets_dropped;
  Counter streams_refused;
  Counter foreign;
  Gauge alive;
  Gauge score;
  Counts before;
};

Driver::Metrics::Metrics(MetricRegistry& registry)
    : rows{{{&Counts::packets_refused, "meshd_gossip_packets_refused_total", "Gossip packets that could not be decrypted or parsed."},
            {&Counts::unknown_key, "meshd_gossip_packets_unknown_key_total", "Gossip packets encrypted with a key that this host does not have."},
            {&Counts::probes, "meshd_gossip_probes_total", "Scheduled gossip probes."},
            {&Counts::probes_failed, "meshd_gossip_probes_failed_total", "Gossip probes that got no direct or indirect response."},
            {&Counts::suspicions, "meshd_gossip_suspicions_total", "Times that a member became suspect."},
            {&Counts::failures_declared, "meshd_gossip_failures_declared_total", "Failures that this member declared."},
            {&Counts::refutations, "meshd_gossip_refutations_total", "Rumors about this member that it refuted."},
            {&Counts::exchanges, "meshd_gossip_exchanges_total", "Full state exchanges (push/pull) started by this member."},
            {&Counts::exchanges_failed, "meshd_gossip_exchanges_failed_total", "Full state exchanges that got no response."},
            {&Counts::members_refused, "meshd_gossip_members_refused_total", "Members rejected because the member table was full."},
            {&Counts::coordinates_refused, "meshd_gossip_coordinates_refused_total", "Invalid network coordinates received."},
            {&Counts::lags, "meshd_gossip_lags_total", "Times that this process stalled for more than 100 ms."}}} {
  for (Row& row : rows) row.counter = registry.counter({.name = row.name, .help = row.help});
  packets_sent = registry.counter({.name = "meshd_gossip_packets_sent_total", .help = "Gossip packets sent."});
  packets_received = registry.counter({.name = "meshd_gossip_packets_received_total", .help = "Gossip packets received."});
  packets_dropped = registry.counter({.name = "meshd_gossip_packets_dropped_total", .help = "Gossip packets that the socket could not send."});
  streams_refused = registry.counter({.name = "meshd_gossip_streams_refused_total", .help = "Inbound gossip streams rejected at the concurrency limit."});
  foreign = registry.counter({.name = "meshd_gossip_foreign_total", .help = "Gossip packets and streams from another mesh or datacenter."});
  alive = registry.gauge({.name = "meshd_gossip_members", .help = "Other members that are alive or suspect."});
  score = registry.gauge({.name = "meshd_gossip_health_score", .help = "Lifeguard local health score, from 0 (healthy) to 7."});
}

void Driver::Metrics::count(const Counts& now) {
  for (const Row& row : rows) {
    if (const std::uint64_t more = now.*row.value - before.*row.value; more != 0) row.counter.add(more);
  }
  if (now.alive != before.alive) alive.set(static_cast<double>(now.alive));
  if (now.health_score != before.health_score) score.set(now.health_score);
  before = now;
}

Driver::Driver(net::Loop& loop, DriverOptions options, MetricRegistry& metrics, DriverObserver& observer)
    : loop_(loop), options_(std::move(options)), observer_(observer), metrics_(std::make_unique<Metrics>(metrics)),
      streams_(loop, *this), timer_(loop, [this] { happen(Tick{}); }) {}

Driver::~Driver() = default;

Result<std::unique_ptr<Driver>> Driver::start(net::Loop& loop, DriverOptions options, MetricRegistry& metrics,
                                              DriverObserver& observer) {
  MESH_TRY(keys, make_keyring(options.keys));
  MESH_TRY_STATUS(check_attributes(options.attributes));
  MESH_TRY_STATUS(options.core.validate());
  if (options.id.is_nil()) return error(Code::Invalid, "gossip needs a node id");
  for (Bytes& key : options.keys) net::wipe(key);
  options.keys.clear();
  std::unique_ptr<Driver> driver(new Driver(loop, std::move(options), metrics, observer));
  MESH_TRY_STATUS(driver->open_sockets().context("while opening the gossip port (ports.gossip, --gossip-port)"));
  if (const net::IpAddress ip = driver->options_.advertise->ip; ip.is_any() || ip.is_multicast())
    return error(Code::Invalid, "gossip cannot advertise {}: set `advertise` to an address that other hosts can reach", ip.to_string());
  driver->start_core(std::move(keys));
  return driver;
}

Status Driver::open_sockets() {
  Status opened = bind_both(options_.bind.port);
  for (int i = 1; i < kPortTries && options_.bind.port == 0 && !opened.ok(); ++i) opened = bind_both(0);
  MESH_TRY_STATUS(std::move(opened));
  if (!options_.advertise) options_.advertise = udp_->local();
  if (options_.advertise->port == 0) options_.advertise->port = udp_->local().port;
  return {};
}

Status Driver::bind_both(std::uint16_t port) {
  MESH_TRY(tcp, net::StreamListener::listen(loop_, net::Address{options_.bind.ip, port}, {},
                                            [this](auto stream) {
                                              if (!streams_.accept(std::move(stream))) metrics_->streams_refused.add();
                                            }));
  const net::Address where = tcp->local().address();
  MESH_TRY(udp, net::UdpSocket::bind(loop_, where, {.receive_buffer_bytes = kReceiveBufferBytes, .dropped = metrics_->packets_dropped},
                                     [this](const net::Address& from, ByteView data) { receive(from, data); }));
  tcp_ = std::move(tcp);
  udp_ = std::move(udp);
  return {};
}

void Driver::start_core(Keyring keys) {
  auto seal = std::make_shared<const Seal>(options_.cluster, options_.datacenter, std::move(keys));
  Identity self{options_.id, to_peer(*options_.advertise), options_.attributes, incarnation_now()};
  core_ = std::make_unique<Core>(options_.core, std::move(self), std::move(seal), seeded_rng(), loop_.now());
  timer_.start_at(core_->next_deadline());
}

// Only probes are certain to go to the advertised address. Replies go to a packet's source, which is the bound one.
void Driver::note_contact(bool is_probe) {
  if (!reached_) reached_ = is_probe || options_.bind.ip == options_.advertise->ip;
}

void Driver::receive(const net::Address& from, ByteView data) {
  const Counts before = core_->counts();
  metrics_->packets_received.add();
  happen(ReceivePacket{to_peer(from), Bytes(data)});
  const Counts after = core_->counts();
  if (after.packets_refused == before.packets_refused) note_contact(after.pings_answered != before.pings_answered);
  if (after.foreign != before.foreign) stream_refused(error(Code::Precondition, "gossip from another mesh or datacenter"), from);
  if (after.unknown_key != before.unknown_key) stream_refused(error(Code::NotFound, "gossip encrypted with a key that this host does not have"), from);
}

// Forgers are counted only. The others stand for something that a person should know.
void Driver::stream_refused(const Error& why, const net::Address& peer) {
  const MonoTime now = loop_.now();
  if (why.code == Code::Precondition) {
    metrics_->foreign.add();
    stranger_ = Stranger{peer, now};
  }
  const bool telling = why.code == Code::Precondition || why.code == Code::NotFound;
  if (!telling || (told_ != MonoTime{} && now - told_ < kTellAgainAfter)) return;
  told_ = now;
  if (why.code == Code::Precondition)
    LOG_WARN("ignoring a host from another mesh or datacenter; remove it from `join`, or check whether its address was reassigned", {"at", peer.to_string()});
  else
    LOG_WARN("gossip encrypted with an unknown key; the host that missed the key rotation will fetch the keys from a server", {"at", peer.to_string()});
}

std::optional<Bytes> Driver::answer(StreamQuestion question) {
  const Bytes id = id_bytes(options_.id);
  const StreamMessage& request = question.message;
  if (request.sender != id) note_contact(request.kind == StreamKind::Probe);
  if (request.kind != StreamKind::Probe || request.sender != id || request.target != id) return step(std::move(question));
  StreamMessage response;
  response.sender = response.target = id;
  response.claim = observer_.identity_claim(request.claim);
  return core_->seal()->seal_stream(question.id, Direction::Answer, encode(response));
}

// What is told to the observer waits for the end of this turn of the loop.
std::optional<Bytes> Driver::step(Event event) {
  Actions actions = core_->step(loop_.now(), std::move(event));
  for (const SendPacket& packet : actions.packets) {
    metrics_->packets_sent.add();
    udp_->send(from_peer(packet.to), packet.data);
  }
  for (StreamCall& call : actions.calls) {
    const net::Address to = from_peer(call.to);
    streams_.call(std::move(call), to);
  }
  if (!actions.events.empty() || !actions.user_events.empty() || actions.left) {
    loop_.defer(callbacks_.bind([this, events = std::move(actions.events), user_events = std::move(actions.user_events), left = actions.left] {
      report(events, user_events, left);
    }));
  }
  if (actions.self_seen_at) {
    loop_.defer(callbacks_.bind([this, address = from_peer(*actions.self_seen_at)] { observer_.on_self_seen_at(address); }));
  }
  metrics_->count(core_->counts());
  timer_.start_at(core_->next_deadline());
  return std::move(actions.answer);
}

void Driver::report(const std::vector<MemberEvent>& events, const std::vector<UserEvent>& user_events, bool left) {
  const net::CallbackScope::StackWatch alive(callbacks_);
  for (const MemberEvent& event : events) {
    observer_.on_member(event);
    if (!alive()) return;
  }
  for (const UserEvent& event : user_events) {
    observer_.on_user_event(event);
    if (!alive()) return;
  }
  if (left) observer_.on_left();
}

void Driver::announce(const std::vector<net::Address>& to) {
  Announce event;
  for (const net::Address& address : to) event.to.push_back(to_peer(address));
  happen(std::move(event));
}

void Driver::join(const std::vector<net::Address>& seeds) {
  Join join;
  for (const net::Address& seed : seeds) {
    if (PeerAddress peer = to_peer(seed); peer.valid()) join.seeds.push_back(std::move(peer));
  }
  happen(std::move(join));
}

void Driver::leave() { happen(Leave{}); }
void Driver::suspect_now(const NodeId& id) { happen(SuspectNow{id}); }

Status Driver::fire(UserEvent event) {
  MESH_TRY_STATUS(check_event(event));
  if (core_->counts().events_queued >= options_.core.events_max)
    return error(Code::Overloaded, "{} events are still being broadcast: send fewer, or retry later", options_.core.events_max);
  happen(Fire{std::move(event)});
  return {};
}

Status Driver::set_attributes(const Attributes& attributes) {
  MESH_TRY_STATUS(check_attributes(attributes));
  happen(SetAttributes{attributes});
  return {};
}

Status Driver::set_keys(const std::vector<Bytes>& keys) {
  MESH_TRY(keyring, make_keyring(keys));
  happen(ReplaceSeal{std::make_shared<const Seal>(options_.cluster, options_.datacenter, std::move(keyring))});
  return {};
}

}  // namespace mesh::gossip
