// Connects to a host by name. A name such as localhost often has two addresses of which a service
// listens on one only, so all are tried, in the resolver's order, each with an equal share of the time that is left.
//
// One loop. on_done: the stream, or the resolver's error, or that of the last attempt. It is called once, never from
// inside the constructor, and may destroy the object. Destroying cancels.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "base/function.h"
#include "base/result.h"
#include "base/time.h"
#include "net/address.h"
#include "net/socket/resolver.h"
#include "net/socket/tcp.h"

namespace mesh::net {

class Loop;

struct HostPort {
  std::string host;  // a name or a literal address, without brackets
  std::uint16_t port = 0;
};

class Reach {
 public:
  using OnDone = UniqueFunction<void(Result<std::unique_ptr<Stream>>)>;

  // REQUIRES a real deadline.
  Reach(Loop& loop, const HostPort& where, MonoTime deadline, OnDone on_done, std::string lookup_group = {});
  Reach(const Reach&) = delete;
  Reach& operator=(const Reach&) = delete;

 private:
  void resolved(Result<std::vector<IpAddress>> addresses);
  void try_next();
  void connected(Result<std::unique_ptr<Stream>> stream);
  void finish(Result<std::unique_ptr<Stream>> result);

  Loop& loop_;
  std::uint16_t port_;
  MonoTime deadline_;
  OnDone on_done_;
  std::vector<IpAddress> addresses_;
  std::size_t next_ = 0;
  Resolve resolve_;
  std::unique_ptr<StreamConnect> attempt_;
};

}  // namespace mesh::net
