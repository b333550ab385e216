// A gossip core on real sockets: UDP and TCP on one port of a loop, sealed with AES-GCM.
//
//   auto driver = Driver::start(loop, options, metrics, observer);      driver->join(seeds);
//
// Thread: the loop's (the agent loop). The observer hears of members from the loop, never from inside a call to the driver,
// and may destroy the driver. Destroying it says no good-bye: the others will see this member fail.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/telemetry/metrics.h"
#include "base/result.h"
#include "gossip/core.h"
#include "gossip/driver_streams.h"
#include "net/address.h"
#include "net/loop/callback_scope.h"
#include "net/socket/tcp.h"
#include "net/loop/timer.h"
#include "net/socket/udp.h"

namespace mesh::gossip {

struct DriverOptions {
  CoreOptions core{};
  NodeId id;
  Attributes attributes{};
  Uuid cluster;
  std::string datacenter;
  std::vector<Bytes> keys;                  // 16 or 32 bytes each; the first is the primary one
  net::Address bind;                        // port 0: any one that is free for UDP and TCP
  std::optional<net::Address> advertise{};  // where others reach us; default: what was bound. Port 0: the bound one
};

class DriverObserver {
 public:
  virtual ~DriverObserver() = default;
  virtual void on_member(const MemberEvent& event) = 0;
  virtual void on_user_event(const UserEvent&) {}  // each once, those fired here, too
  virtual void on_self_seen_at(const net::Address&) {}  // a rumor places this member at another address
  virtual Bytes identity_claim(ByteView /*challenge*/) { return {}; }  // for IdentityQuery::probe; must not destroy the driver
  virtual void on_left() {}  // leave() is done: the driver may be destroyed
};

// Errors: as Driver::set_keys.
[[nodiscard]] Result<Keyring> make_keyring(const std::vector<Bytes>& keys);

// Of addresses, both ways. Unix paths have none.
[[nodiscard]] PeerAddress to_peer(const net::Address& address);
[[nodiscard]] net::Address from_peer(const PeerAddress& address);  // REQUIRES a valid one

class Driver final : private StreamUser {
 public:
  // Errors: Invalid (no key, a key of a wrong length, attributes over kAttributesBytesMax, options, an advertised address
  // that is none), and those of StreamListener::listen. The registry and the observer outlive the driver.
  static Result<std::unique_ptr<Driver>> start(net::Loop& loop, DriverOptions options, MetricRegistry& metrics,
                                               DriverObserver& observer);
  ~Driver() override;
  Driver(const Driver&) = delete;
  Driver& operator=(const Driver&) = delete;

  void join(const std::vector<net::Address>& seeds);
  void announce(const std::vector<net::Address>& to);
  void leave();
  void suspect_now(const NodeId& id);
  // Errors: check_event's; Overloaded while too many are being spread.
  Status fire(UserEvent event);
  Status set_attributes(const Attributes& attributes);  // Invalid: too large

  // Other keys in place of all that were there; the first is the primary one. Effective at once, here only. Errors: Invalid (none,
  // or one of a wrong length), Overloaded (more than Keyring::kKeysMax).
  Status set_keys(const std::vector<Bytes>& keys);

  [[nodiscard]] const net::Address& local() const { return udp_->local(); }
  [[nodiscard]] MemberView self() const { return core_->self(); }
  [[nodiscard]] std::vector<MemberView> members() const { return core_->members(); }
  [[nodiscard]] std::vector<MemberView> members_after(const NodeId& id, std::size_t count) const { return core_->members_after(id, count); }
  [[nodiscard]] std::optional<MemberView> find(const NodeId& id) const { return core_->find(id); }
  [[nodiscard]] std::shared_ptr<const Seal> seal() const { return core_->seal(); }
  [[nodiscard]] Counts counts() const { return core_->counts(); }
  // Whether a member's packet or connection has arrived at the advertised address since the start.
  [[nodiscard]] bool reached() const { return reached_; }

  // The last host of another pool that talked to this one, or that this one talked to.
  struct Stranger {
    net::Address where;
    MonoTime seen;
  };
  [[nodiscard]] const std::optional<Stranger>& stranger() const { return stranger_; }

 private:
  struct Metrics;
  Driver(net::Loop& loop, DriverOptions options, MetricRegistry& metrics, DriverObserver& observer);
  Status open_sockets();
  Status bind_both(std::uint16_t port);
  void start_core(Keyring keys);
  void happen(Event event) { (void)step(std::move(event)); }
  std::optional<Bytes> step(Event event);
  void report(const std::vector<MemberEvent>& events, const std::vector<UserEvent>& user_events, bool left);

  [[nodiscard]] std::shared_ptr<const Seal> stream_seal() const override { return core_->seal(); }
  [[nodiscard]] std::optional<Bytes> answer(StreamQuestion question) override;
  void stream_ended(Event event) override { happen(std::move(event)); }
  void stream_refused(const Error& why, const net::Address& peer) override;
  void receive(const net::Address& from, ByteView data);
  void note_contact(bool is_probe);

  net::Loop& loop_;
  DriverOptions options_;
  DriverObserver& observer_;
  std::unique_ptr<Metrics> metrics_;
  net::CallbackScope callbacks_;
  DriverStreams streams_;
  net::Timer timer_;
  std::unique_ptr<net::StreamListener> tcp_;
  std::unique_ptr<net::UdpSocket> udp_;
  std::unique_ptr<Core> core_;
  std::optional<Stranger> stranger_;
  bool reached_ = false;
  MonoTime told_{};  // of what does not open
};

}  // namespace mesh::gossip
