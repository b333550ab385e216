// Plays the other members of a large gossip pool to a few real hosts, for member_load.cc and fleet_load.cc.
//
// Only the traffic of the real hosts exists. By symmetry, each receives what a member sends: one probe per
// probe interval, every rumor as often as it is retransmitted, and as many indirect probes as it requests.
// Packets carry a random sample of the current rumors, because their senders do not coordinate.
//
// The network namespace must treat the members' addresses as local. Thread: the loop's.
#pragma once

#include <list>
#include <map>
#include <memory>
#include <vector>

#include "base/os/fd.h"
#include "gossip/driver.h"
#include "net/loop/loop.h"
#include "net/loop/readable.h"

namespace mesh::bench {

inline constexpr std::uint16_t kPoolPort = 8301;

class MemberPool final : private gossip::StreamUser {
 public:
  struct Counts {
    std::size_t false_suspicions = 0;  // of running members, simulated or real
    std::size_t false_failures = 0;
    std::size_t exchanges_open = 0;
    std::size_t exchanges_failed = 0;
    std::size_t backlog = 0;  // rumors that a real host has yet to receive
  };

  MemberPool(net::Loop& loop, std::shared_ptr<const gossip::Seal> seal);
  ~MemberPool() override;

  // Members are numbered in the order of these calls. Real hosts come first.
  void add_host(const gossip::NodeId& id, const net::IpAddress& ip);
  std::size_t add_member(const gossip::NodeId& id, const net::IpAddress& ip, const std::string& name);
  // REQUIRES a simulated member.
  [[nodiscard]] Status start();

  // Sends the complete table to each real host.
  void exchange();
  // Starts a member. It downloads the table of real host `seed`, unless `seed` is a simulated member.
  void join(std::size_t member, std::size_t seed);
  // The member loses power. The caller must also make its address unreachable.
  void fail(std::size_t member);
  void leave(std::size_t member);

  void after(Duration delay, UniqueFunction<void()> action);
  [[nodiscard]] Counts counts() const;

 private:
  struct Member {
    gossip::Rumor said;  // as in a table
    bool running = true;
  };
  struct Pending {
    std::size_t member = 0;
    Bytes encoded;
    std::uint32_t copies = 0;
  };
  struct Host {
    gossip::PeerAddress address;
    std::vector<Pending> inbox;
    MonoTime acknowledged;
  };
  class Download;

  void repeat(Duration mean, std::size_t host, void (MemberPool::*action)(std::size_t));
  [[nodiscard]] Duration exponential(Duration mean);
  [[nodiscard]] std::size_t random_member();
  [[nodiscard]] Duration suspicion_time() const;

  void declare(std::size_t member, gossip::MemberState state);
  void spread(std::size_t member);
  void hear(const gossip::Rumor& rumor);
  void gossip(std::size_t host);
  void probe(std::size_t host);
  void ping(std::size_t host);
  void suspect_host(std::size_t host);

  void receive();
  void respond(std::size_t member, std::size_t host, const gossip::Packet& packet);
  void relay(std::size_t member, std::size_t host, const gossip::PingRequest& request);
  void send(std::size_t member, std::size_t host, gossip::Packet packet);

  [[nodiscard]] Bytes table(std::size_t sender, std::size_t first, std::size_t end) const;
  [[nodiscard]] std::shared_ptr<const gossip::Seal> stream_seal() const override { return seal_; }
  [[nodiscard]] std::optional<Bytes> answer(gossip::StreamQuestion question) override;
  void stream_ended(gossip::Event event) override;
  void stream_refused(const Error& why, const net::Address& peer) override;

  const gossip::CoreOptions options_{};
  net::Loop& loop_;
  std::shared_ptr<const gossip::Seal> seal_;
  Rng rng_{1};
  std::vector<Member> members_;
  std::vector<Host> hosts_;
  std::map<Bytes, std::size_t> by_id_;
  std::map<Bytes, std::size_t> by_ip_;
  Counts counts_;
  std::uint32_t sequence_ = 0;
  std::multimap<MonoTime, UniqueFunction<void()>> agenda_;
  net::Timer timer_;
  gossip::DriverStreams streams_;
  std::list<Download> downloads_;
  UniqueFd udp_;
  std::unique_ptr<net::Readable> readable_;
  std::unique_ptr<net::StreamListener> listener_;
};

}  // namespace mesh::bench
