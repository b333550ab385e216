#include "bench/member_pool.h"

#include <netinet/in.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cmath>
#include <cstring>

#include "base/clock.h"
#include "base/version.h"
#include "gossip/node.h"

namespace mesh::bench {
namespace {

using gossip::MemberState;

constexpr Duration kSpreadTime = milliseconds(700);  // log4(10,000) gossip intervals
constexpr std::uint32_t kLostPingsPpm = 10'000;      // causes indirect probes in a healthy pool
constexpr int kPoolReceiveBufferBytes = 4 << 20;

// A datagram with its local address, which tells the members apart.
struct Datagram {
  Datagram(char* data, std::size_t size) : buffer{data, size} {
    header.msg_name = &peer;
    header.msg_namelen = sizeof peer;
    header.msg_iov = &buffer;
    header.msg_iovlen = 1;
    header.msg_control = control.data();
    header.msg_controllen = control.size();
  }

  sockaddr_in peer{};
  iovec buffer;
  alignas(cmsghdr) std::array<char, CMSG_SPACE(sizeof(in_pktinfo))> control{};
  msghdr header{};
};

Bytes ip_bytes(in_addr address) {
  Bytes out;
  append_be32(out, ntohl(address.s_addr));
  return out;
}

in_addr ip_of(ByteView bytes) { return {htonl(read_be32(bytes))}; }

gossip::Incarnation new_incarnation() {
  return gossip::Incarnation(static_cast<std::uint64_t>(to_millis(wall_now().time_since_epoch())));
}

}  // namespace

// A joining member's exchange. Decoding the response would cost the generator more than the server.
class MemberPool::Download final : public net::StreamObserver {
 public:
  Download(MemberPool& pool, const net::Address& seed, Bytes request)
      : pool_(pool),
        request_(std::move(request)),
        connect_(pool.loop_, seed, {.deadline = pool.loop_.now() + pool.options_.stream_deadline},
                 [this](auto stream) { on_connected(std::move(stream)); }) {
    ++pool_.counts_.exchanges_open;
  }

 private:
  void on_connected(Result<std::unique_ptr<net::Stream>> stream) {
    if (!stream.ok()) return finish(false);
    stream_ = std::move(*stream);
    stream_->set_observer(this);
    stream_->write_owned(std::move(request_));
    stream_->shutdown_write();
    stream_->resume_reading();
  }
  void on_data(ByteView /*data*/) override {}
  void on_end() override { finish(stream_->bytes_read_total() > 0); }
  void on_failed(const Error& /*why*/) override { finish(false); }
  void finish(bool served) {
    --pool_.counts_.exchanges_open;
    pool_.counts_.exchanges_failed += served ? 0 : 1;
    stream_.reset();
  }

  MemberPool& pool_;
  Bytes request_;
  net::StreamConnect connect_;
  std::unique_ptr<net::Stream> stream_;
};

MemberPool::MemberPool(net::Loop& loop, std::shared_ptr<const gossip::Seal> seal)
    : loop_(loop),
      seal_(std::move(seal)),
      timer_(loop,
             [this] {
               while (!agenda_.empty() && agenda_.begin()->first <= loop_.now())
                 agenda_.extract(agenda_.begin()).mapped()();
               if (!agenda_.empty()) timer_.start_at(agenda_.begin()->first);
             }),
      streams_(loop, *this) {}

MemberPool::~MemberPool() = default;

void MemberPool::add_host(const gossip::NodeId& id, const net::IpAddress& ip) {
  hosts_.push_back({gossip::to_peer({ip, kPoolPort}), {}, {}});
  by_ip_[hosts_.back().address.ip] = by_id_[gossip::id_bytes(id)] = members_.size();
  members_.emplace_back().said.id = gossip::id_bytes(id);
}

std::size_t MemberPool::add_member(const gossip::NodeId& id, const net::IpAddress& ip,
                                   const std::string& name) {
  gossip::Attributes attributes;
  attributes.name = name;
  attributes.version = std::string(version());
  attributes.mesh_port = 8303;
  attributes.protocol = 1;
  gossip::Rumor& said = members_.emplace_back().said;
  said.id = gossip::id_bytes(id);
  said.incarnation = new_incarnation();
  said.ip = gossip::to_peer({ip, kPoolPort}).ip;
  said.port = kPoolPort;
  said.attributes = encode(attributes);
  said.coordinate = gossip::unknown_coordinate();
  return by_ip_[said.ip] = by_id_[said.id] = members_.size() - 1;
}

Status MemberPool::start() {
  udp_ = UniqueFd(socket(AF_INET, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  const int on = 1;
  sockaddr_in any{};
  any.sin_family = AF_INET;
  any.sin_port = htons(kPoolPort);
  if (setsockopt(udp_.get(), IPPROTO_IP, IP_PKTINFO, &on, sizeof on) != 0 ||
      setsockopt(udp_.get(), SOL_SOCKET, SO_RCVBUF, &kPoolReceiveBufferBytes, sizeof(int)) != 0 ||
      bind(udp_.get(), reinterpret_cast<const sockaddr*>(&any), sizeof any) != 0)
    return error(Code::Io, "cannot bind UDP port {}: errno {}", kPoolPort, errno);
  MESH_TRY(readable, net::Readable::watch(loop_, udp_.get(), [this] { receive(); }));
  readable_ = std::move(readable);
  MESH_TRY(listener,
           net::StreamListener::listen(loop_, net::Address{net::IpAddress::v4(0), kPoolPort}, {},
                                       [this](auto stream) { streams_.accept(std::move(stream)); }));
  listener_ = std::move(listener);
  for (std::size_t host = 0; host < hosts_.size(); ++host) {
    repeat(options_.probe_interval, host, &MemberPool::probe);
    repeat(options_.gossip_interval / options_.gossip_members, host, &MemberPool::gossip);
  }
  return {};
}

MemberPool::Counts MemberPool::counts() const {
  Counts out = counts_;
  for (const Host& host : hosts_) out.backlog = std::max(out.backlog, host.inbox.size());
  return out;
}

void MemberPool::after(Duration delay, UniqueFunction<void()> action) {
  agenda_.emplace(loop_.now() + delay, std::move(action));
  timer_.start_at(agenda_.begin()->first);
}

void MemberPool::repeat(Duration mean, std::size_t host, void (MemberPool::*action)(std::size_t)) {
  after(exponential(mean), [this, mean, host, action] {
    (this->*action)(host);
    repeat(mean, host, action);
  });
}

Duration MemberPool::exponential(Duration mean) {
  const double uniform = static_cast<double>(rng_.between(1, 1'000'000)) / 1e6;
  return duration_cast<Duration>(mean * -std::log(uniform));
}

std::size_t MemberPool::random_member() {
  std::size_t member = rng_.between(hosts_.size(), members_.size() - 1);
  if (!members_[member].running) member = hosts_.size() + member % hosts_.size();
  return member;
}

Duration MemberPool::suspicion_time() const {
  return duration_cast<Duration>(options_.suspicion_min * std::log10(static_cast<double>(members_.size())));
}

// --- rumors

void MemberPool::join(std::size_t member, std::size_t seed) {
  members_[member].running = true;
  members_[member].said.incarnation = new_incarnation();
  declare(member, MemberState::Alive);
  if (seed >= hosts_.size()) return;
  const auto id = gossip::StreamId::make(rng_);
  downloads_.emplace_back(
      *this, gossip::from_peer(hosts_[seed].address),
      seal_->seal_stream(id, gossip::Direction::Question, table(member, member, member + 1)));
}

// The pool probes each member once per interval. The first failed probe starts the suspicion, and the next
// ones confirm it.
void MemberPool::fail(std::size_t member) {
  members_[member].running = false;
  Duration delay = options_.probe_timeout + exponential(options_.probe_interval);
  after(delay + suspicion_time(), [this, member] {
    if (!members_[member].running) declare(member, MemberState::Failed);
  });
  for (std::uint32_t i = 0; i <= options_.suspicion_confirmations; ++i) {
    after(delay, [this, member] {
      if (!members_[member].running && !gone(members_[member].said.state))
        declare(member, MemberState::Suspect);
    });
    delay += exponential(options_.probe_interval);
  }
}

void MemberPool::leave(std::size_t member) {
  members_[member].running = false;
  declare(member, MemberState::Left);
}

void MemberPool::declare(std::size_t member, MemberState state) {
  members_[member].said.state = state;
  spread(member);
}

void MemberPool::spread(std::size_t member) {
  gossip::Rumor rumor = members_[member].said;
  rumor.coordinate.reset();
  rumor.details_incarnation = {};
  if (rumor.state != MemberState::Alive) {
    rumor.ip = rumor.attributes = {};
    rumor.port = 0;
    if (rumor.state != MemberState::Left) rumor.accuser = members_[random_member()].said.id;
  }
  after(kSpreadTime,
        [this, member, supersedes = rumor.state != MemberState::Suspect, encoded = encode(rumor)] {
          for (Host& host : hosts_) {
            if (supersedes)
              std::erase_if(host.inbox, [member](const Pending& each) { return each.member == member; });
            host.inbox.push_back({member, encoded, gossip::sends_max_of(options_, members_.size())});
          }
        });
}

// Passes on news of the real hosts, and refutes what they wrongly say of simulated members.
void MemberPool::hear(const gossip::Rumor& rumor) {
  const auto found = by_id_.find(rumor.id);
  if (found == by_id_.end()) return;
  const std::size_t member = found->second;
  gossip::Rumor& said = members_[member].said;
  if (std::pair(rumor.incarnation, rumor.state) <= std::pair(said.incarnation, said.state)) return;
  if (members_[member].running) {
    counts_.false_suspicions += rumor.state == MemberState::Suspect ? 1 : 0;
    counts_.false_failures += rumor.state == MemberState::Failed ? 1 : 0;
  }
  if (member >= hosts_.size() && members_[member].running) {
    said.incarnation = rumor.incarnation + 1;
    return declare(member, MemberState::Alive);
  }
  if (rumor.has_details()) said = rumor;
  said.incarnation = rumor.incarnation;
  declare(member, rumor.state);
}

void MemberPool::gossip(std::size_t host) {
  if (!hosts_[host].inbox.empty()) send(random_member(), host, {});
}

// --- probes

void MemberPool::probe(std::size_t host) {
  if (!members_[host].said.has_details() || gone(members_[host].said.state)) return;
  const MonoTime start = loop_.now();
  ping(host);
  after(options_.direct_timeout, [this, host, start] {
    if (hosts_[host].acknowledged >= start) return;
    for (std::uint32_t i = 0; i <= options_.indirect_members; ++i) ping(host);
    after(options_.probe_timeout - options_.direct_timeout, [this, host, start] {
      if (hosts_[host].acknowledged < start) suspect_host(host);
    });
  });
}

void MemberPool::ping(std::size_t host) {
  gossip::Packet packet;
  packet.ping = gossip::Ping{++sequence_, members_[host].said.id};
  send(random_member(), host, std::move(packet));
}

void MemberPool::suspect_host(std::size_t host) {
  if (members_[host].said.state != MemberState::Alive) return;
  ++counts_.false_suspicions;
  declare(host, MemberState::Suspect);
  after(suspicion_time(), [this, host, start = loop_.now()] {
    if (members_[host].said.state != MemberState::Suspect || hosts_[host].acknowledged >= start) return;
    ++counts_.false_failures;
    declare(host, MemberState::Failed);
  });
}

// --- packets

void MemberPool::receive() {
  std::array<char, gossip::kPacketBytesMax> data{};
  while (true) {
    Datagram datagram(data.data(), data.size());
    const ssize_t size = recvmsg(udp_.get(), &datagram.header, 0);
    if (size < 0) return;
    in_pktinfo local{};
    if (const cmsghdr* control = CMSG_FIRSTHDR(&datagram.header))
      std::memcpy(&local, CMSG_DATA(control), sizeof local);
    const auto member = by_ip_.find(ip_bytes(local.ipi_addr));
    const auto host = by_ip_.find(ip_bytes(datagram.peer.sin_addr));
    if (member == by_ip_.end() || host == by_ip_.end() || !members_[member->second].running) continue;
    const Bytes plain = seal_->open_packet({data.data(), static_cast<std::size_t>(size)}).value();
    respond(member->second, host->second, gossip::decode_packet(plain).value());
  }
}

void MemberPool::respond(std::size_t member, std::size_t host, const gossip::Packet& packet) {
  for (const gossip::Rumor& rumor : packet.rumors) hear(rumor);
  if (packet.ack) hosts_[host].acknowledged = loop_.now();
  if (packet.ping_request) relay(member, host, *packet.ping_request);
  if (!packet.ping || rng_.chance_ppm(kLostPingsPpm)) return;
  gossip::Packet response;
  response.ack = gossip::Answer{packet.ping->sequence, packet.ping->target, members_[member].said.coordinate};
  send(member, host, std::move(response));
}

void MemberPool::relay(std::size_t member, std::size_t host, const gossip::PingRequest& request) {
  const std::size_t target = by_id_.at(request.target);
  const bool reachable = members_[target].running && !gone(members_[target].said.state);
  gossip::Packet response;
  (reachable ? response.ack : response.nack) = gossip::Answer{request.sequence, request.target};
  after(reachable ? Duration(0) : options_.direct_timeout,
        [this, member, host, response] { send(member, host, response); });
  gossip::Packet mirrored;
  mirrored.ping_request = request;
  mirrored.ping_request->sequence = ++sequence_;
  send(random_member(), host, std::move(mirrored));
}

void MemberPool::send(std::size_t member, std::size_t host, gossip::Packet packet) {
  packet.sender = members_[member].said.id;
  packet.event_clock = new_incarnation().value();
  Bytes plain = encode(packet);
  std::vector<Pending>& inbox = hosts_[host].inbox;
  for (std::size_t i = 0; i < inbox.size(); ++i) {
    std::swap(inbox[i], inbox[rng_.between(i, inbox.size() - 1)]);
    if (plain.size() + gossip::news_cost(inbox[i].encoded.size()) > gossip::kPacketPlainBytesMax) break;
    gossip::append_news(plain, gossip::News::Rumor, inbox[i].encoded);
    --inbox[i].copies;
  }
  std::erase_if(inbox, [](const Pending& each) { return each.copies == 0; });

  Bytes sealed = seal_->seal_packet(plain);
  Datagram datagram(sealed.data(), sealed.size());
  datagram.peer.sin_family = AF_INET;
  datagram.peer.sin_port = htons(kPoolPort);
  datagram.peer.sin_addr = ip_of(hosts_[host].address.ip);
  in_pktinfo local{};
  local.ipi_spec_dst = ip_of(members_[member].said.ip);
  cmsghdr* control = CMSG_FIRSTHDR(&datagram.header);
  control->cmsg_level = IPPROTO_IP;
  control->cmsg_type = IP_PKTINFO;
  control->cmsg_len = CMSG_LEN(sizeof local);
  std::memcpy(CMSG_DATA(control), &local, sizeof local);
  sendmsg(udp_.get(), &datagram.header, 0);
}

// --- streams

Bytes MemberPool::table(std::size_t sender, std::size_t first, std::size_t end) const {
  gossip::StreamMessage message;
  message.sender = members_[sender].said.id;
  message.kind = gossip::StreamKind::Exchange;
  for (std::size_t i = first; i < end; ++i)
    if (members_[i].said.has_details()) message.rumors.push_back(encode(members_[i].said));
  return encode(message);
}

// Every coordinate has moved since the last exchange.
void MemberPool::exchange() {
  const auto up_to_a_millisecond = [this] { return static_cast<double>(rng_.between(1, 1'000'000)) / 1e9; };
  for (std::size_t i = hosts_.size(); i < members_.size(); ++i) {
    gossip::Coordinate& coordinate = *members_[i].said.coordinate;
    std::generate(coordinate.vec.begin(), coordinate.vec.end(), up_to_a_millisecond);
    coordinate.adjustment = up_to_a_millisecond();
  }
  const Bytes plain = table(random_member(), 0, members_.size());
  for (const Host& host : hosts_) {
    const auto id = gossip::StreamId::make(rng_);
    streams_.call({id, host.address, seal_->seal_stream(id, gossip::Direction::Question, plain),
                   loop_.now() + options_.stream_deadline},
                  gossip::from_peer(host.address));
    ++counts_.exchanges_open;
  }
}

std::optional<Bytes> MemberPool::answer(gossip::StreamQuestion question) {
  gossip::StreamMessage& message = question.message;
  if (message.kind == gossip::StreamKind::Exchange) {
    hear(gossip::decode_rumor(message.rumors.front()).value());  // the sender
    return seal_->seal_stream(question.id, gossip::Direction::Answer,
                              table(random_member(), 0, members_.size()));
  }
  message.sender = message.target;
  return seal_->seal_stream(question.id, gossip::Direction::Answer, encode(message));
}

void MemberPool::stream_ended(gossip::Event event) {
  --counts_.exchanges_open;
  if (const auto* response = std::get_if<gossip::StreamAnswer>(&event))
    hear(gossip::decode_rumor(response->message.rumors.front()).value());
  else
    ++counts_.exchanges_failed;
}

void MemberPool::stream_refused(const Error& why, const net::Address& peer) {
  fmt::print(stderr, "invalid stream from {}: {}\n", peer.to_string(), why.message);
}

}  // namespace mesh::bench
