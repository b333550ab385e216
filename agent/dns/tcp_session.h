// One TCP connection of a DNS client. The inside of the server.
#pragma once

#include <cstddef>
#include <memory>

#include "agent/dns/server.h"
#include "base/bytes.h"
#include "base/fair_quota.h"
#include "net/loop/callback_scope.h"
#include "net/socket/tcp.h"
#include "net/loop/timer.h"

namespace mesh::dns {

// Owned by the server, on its loop. Ends itself through Server::remove.
class TcpSession final : private net::StreamObserver {
 public:
  TcpSession(net::Loop& loop, Server& server, std::unique_ptr<net::Stream> stream, Origin origin, FairQuota::Slot slot);

 private:
  void on_data(ByteView data) override;
  void on_end() override;
  void on_writable() override;
  void on_failed(const Error& error) override;

  // False: the session is being removed.
  bool take_queries();
  void answer(ByteView packet);
  void send(ByteView reply);
  void forwarded(ByteView reply);
  void on_idle();
  void read_if_wanted();
  void end_if_done();

  Server& server_;
  std::unique_ptr<net::Stream> stream_;
  Origin origin_;
  FairQuota::Slot slot_;  // null unless the client is a container
  net::Timer idle_;
  Bytes input_;
  std::size_t forwards_ = 0;
  bool blocked_ = false;  // the peer does not read
  bool ended_ = false;    // the peer will send no more
  net::CallbackScope callbacks_;
};

}  // namespace mesh::dns
