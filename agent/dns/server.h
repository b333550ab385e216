// DNS over UDP and TCP (RFC 1035, RFC 7766): sockets around answer(), and the forwarder for what it does not answer.
//
// Everything belongs to one loop (that of API and DNS). Zone and settings are immutable versions that the owner
// replaces; each packet is answered from the versions of that moment.
//
// Cost of a UDP question: the receive (batched), one answer into a buffer that is reused, one send. TCP: connections
// are read into a buffer of at most one query, answered in the order in which answers are ready (RFC 7766 section 7).
// The constants below define the limits.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <vector>

#include "agent/dns/answer.h"
#include "agent/dns/container_recursion.h"
#include "agent/dns/failed_lookups.h"
#include "agent/dns/forwarder.h"
#include "agent/dns/resolver_senders.h"
#include "agent/dns/settings.h"
#include "agent/dns/site_lookups.h"
#include "agent/dns/zone.h"
#include "base/bytes.h"
#include "base/fair_quota.h"
#include "base/os/fd.h"
#include "base/telemetry/metrics.h"
#include "base/result.h"
#include "base/rng.h"
#include "base/time.h"
#include "net/address.h"
#include "net/loop/timer.h"
#include "net/socket/namespace_sockets.h"

namespace mesh::net {
class Loop;
class Stream;
class StreamListener;
class UdpSocket;
class WildcardUdpSocket;
}  // namespace mesh::net

namespace mesh::dns {

inline constexpr std::size_t kTcpConnectionsMax = 256;       // more wait in the kernel's queue
inline constexpr std::size_t kContainerTcpConnectionsMax = 128;  // of those, shared fairly by containers
inline constexpr std::size_t kTcpQueryBytesMax = 4096;       // a longer one ends the connection
inline constexpr std::size_t kTcpForwardsMax = 32;           // per connection; then it is not read
inline constexpr Duration kTcpIdleMax = seconds(10);         // without a complete query
inline constexpr std::size_t kWaitingQueriesMax = 1024;      // for rows of a partial catalog; more get SERVFAIL

class TcpSession;

// Where a query came from.
struct Origin {
  net::Address address{};
  bool tcp = false;
  bool steered = false;                    // it was sent to the host's 127.128.0.53
  std::shared_ptr<Forwarder> forwarder{};  // a container's, or that to the local resolver; null: the recursors, if any
};

struct ServerOptions {
  std::uint64_t seed = 0;            // unpredictable to others (order of answers, ids of forwarded questions)
  MetricRegistry* metrics = nullptr; // outlives the server
};

class Server {
 public:
  // Answers by `settings`, without recursors until configure().
  Server(net::Loop& loop, const Settings& settings, const ServerOptions& options);
  ~Server();  // closes all at once
  Server(const Server&) = delete;
  Server& operator=(const Server&) = delete;

  // UDP and TCP on one address; may be called for several. Port 0 takes one that is free for both. Errors as of
  // net::StreamListener::listen; nothing stays open then.
  Status listen(const net::Address& where);
  // Where it listens, with real ports, in the order of listen().
  [[nodiscard]] std::vector<net::Address> addresses() const;

  // Sockets of their own for what meshd-steer steers here, which was sent to another address (docs/internals/formats/steer.md); owned
  // by the server. Answers over UDP leave once answer_steered_through() has been called; those of a successor leave at once, by
  // the socket that the process before had for them. REQUIRES called once.
  struct SteeredSockets {
    int udp = -1;
    int tcp = -1;
  };
  Result<SteeredSockets> listen_steered();
  void answer_steered_through(UniqueFd raw);

  // Replaces the listeners in containers.
  struct Container {
    net::SharedFd tcp;  // listening
    ContainerNetwork network{};
  };
  using ContainerSockets = std::map<net::SharedFd, Container>;  // by bound UDP socket
  void set_container_sockets(const ContainerSockets& sockets);

  void set_zone(std::shared_ptr<const Zone> zone) {
    zone_ = std::move(zone);
    retry_waiting();
  }
  // Call this when the zone may have the rows that it missed.
  void retry_waiting() {
    if (!waiting_.empty()) retry_.start_after({});
  }
  // `settings.recursion` is replaced by what the forwarder's options say. A recursor at an address of this server is refused
  // with Invalid, nothing changes then; so call it after listen(). Questions in flight at the old recursors are dropped.
  Status configure(const Settings& settings, const ForwarderOptions& forwarder);
  // The only check that can fail in configure(), for a server with these addresses(). Any thread.
  static Status check_recursors(const ForwarderOptions& forwarder, const std::vector<net::Address>& own);

  // Listeners close; connections and forwarded questions end at their own limits or with this object.
  void stop_listening();

  [[nodiscard]] std::size_t tcp_connections() const { return sessions_.size(); }
  [[nodiscard]] std::shared_ptr<FailedLookups> failed_lookups() const { return failed_lookups_; }  // any thread

 private:
  friend class TcpSession;
  struct Listener {
    std::shared_ptr<net::UdpSocket> udp;
    std::unique_ptr<net::StreamListener> tcp;
    ContainerNetwork network{};              // only in a container
    std::shared_ptr<Forwarder> forwarder{};  // likewise
    std::shared_ptr<net::WildcardUdpSocket> wildcard{};  // replaces `udp` on 0.0.0.0 and ::
    [[nodiscard]] const net::Address& local() const;
  };
  struct WaitingQuery {
    Bytes packet;
    Origin origin;
    MonoTime deadline;
    UniqueFunction<void(Bytes)> on_reply;
  };
  struct Counters {
    Counter udp_queries;
    Counter tcp_queries;
    Counter silent;
    Counter truncated;
    Counter udp_dropped;
    std::array<Counter, 17> replies;  // by rcode, BADVERS last
    CounterFamily notes;
    Gauge connections;
  };

  Status listen_once(const net::Address& where);
  Status listen_in_container(const net::SharedFd& udp_socket, const net::SharedFd& tcp_socket);
  template <class Socket, class Path>
  void on_datagram(const std::shared_ptr<Socket>& socket, const Path& path, Origin origin, ByteView packet);
  void on_accept(std::unique_ptr<net::Stream> stream, Origin origin, FairQuota::Slot slot = nullptr);
  void remove(TcpSession* session);
  // The answer in reply_ (Step::Reply), or the step to take.
  // May choose the origin's forwarder.
  Step answer_packet(ByteView packet, Origin& origin);
  Step resolve_packet(ByteView packet, Origin& origin, bool may_wait);
  // Where a query to 127.128.0.53 for other domains goes on a host with a resolver.
  enum class Upstream : std::uint8_t { LocalResolver, Recursors, None };
  [[nodiscard]] Upstream upstream_of(ByteView packet, const Origin& origin);
  // Null if the catalog alone answers this client's reverse lookups.
  [[nodiscard]] Forwarder* site_forwarder(const Origin& origin) const;
  // REQUIRES that answer_packet() has just returned `step`, which is Forward or Wait.
  void answer_later(Step step, ByteView packet, const Origin& origin, UniqueFunction<void(Bytes)> on_reply);
  void answer_waiting();
  // on_reply gets bytes in any case: a failure to ask becomes SERVFAIL.
  // REQUIRES that answer_packet() has just said Step::Forward of it.
  void forward(ByteView packet, const Origin& origin, UniqueFunction<void(Bytes)> on_reply);
  UniqueFunction<void(Bytes)> completing_aliases(const Origin& origin, UniqueFunction<void(Bytes)> on_reply);
  void count(const Outcome& outcome);
  void count_failed_lookup(ByteView packet) const;

  net::Loop& loop_;
  std::shared_ptr<const Settings> settings_;
  std::shared_ptr<const Zone> zone_;
  Rng rng_;
  MetricRegistry* metrics_;
  Counters counters_;
  ContainerRecursion container_recursion_;
  const std::shared_ptr<FailedLookups> failed_lookups_ = std::make_shared<FailedLookups>();
  Bytes reply_;
  bool not_loaded_ = false;  // the note of reply_
  bool site_first_ = false;  // reply_ is a fallback
  std::vector<Listener> listeners_;
  std::map<net::SharedFd, Listener> containers_;  // by UDP socket
  FairQuota container_quota_{kContainerTcpConnectionsMax};
  std::optional<std::size_t> steered_;  // which of them
  std::map<TcpSession*, std::unique_ptr<TcpSession>> sessions_;
  std::unique_ptr<Forwarder> forwarder_;
  std::shared_ptr<Forwarder> local_forwarder_;  // to ForwarderOptions::local_resolvers
  ResolverSenders senders_;
  SiteLookups site_lookups_{loop_};
  std::list<WaitingQuery> waiting_;  // oldest first
  net::Timer retry_{loop_, [this] { answer_waiting(); }};
};

}  // namespace mesh::dns
