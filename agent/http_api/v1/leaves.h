// Leaves: certificates with their keys for programs that speak the mesh's TLS themselves (Connect.Native). One for each service that was
// asked for, in memory alone. A new one is made when two thirds of its life are over or another root signs, and somebody asks or waits.
//
// API loop; the client outlives this. Limits: kLeavesMax services, else Overloaded; kLeafWaitersMax wait for one, then the oldest is answered.
#pragma once

#include <list>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "agent/rpc/server_client.h"
#include "agent/view.h"
#include "net/loop/timer.h"

namespace mesh::agent {

inline constexpr std::size_t kLeavesMax = 1024;
inline constexpr std::size_t kLeafWaitersMax = 256;

#define MESH_ISSUED_LEAF_FIELDS(F)                              \
  F(1, std::string, serial, "SerialNumber", "hex, with colons") \
  F(2, std::string, certificate, "CertPEM", "")                 \
  F(3, std::string, key, "PrivateKeyPEM", "")                   \
  F(4, std::string, service, "Service", "")                     \
  F(5, std::string, uri, "ServiceURI", "")                      \
  F(6, WallTime, not_before, "ValidAfter", "")                  \
  F(7, WallTime, not_after, "ValidBefore", "")                  \
  MESH_ROW_FIELDS(F)
struct IssuedLeaf {
  MESH_MESSAGE(IssuedLeaf, MESH_ISSUED_LEAF_FIELDS)
};

class Leaves {
 public:
  // With the newest view: rights may have ended meanwhile.
  using Done = UniqueFunction<void(const Result<IssuedLeaf>&, const AgentView&)>;

  Leaves(net::Loop& loop, ServerClient& servers);

  // `done` fires once, later: with a leaf of another index than `seen`, or at the deadline with the one that there is. Errors: the
  // servers', unless the last leaf is still valid. REQUIRES a view.
  void get(const std::string& service, std::uint64_t seen, MonoTime deadline, Done done);
  void on_view(AgentViewPtr view);

 private:
  struct Waiter {
    std::uint64_t seen;
    MonoTime deadline;
    Done done;
  };
  struct Entry {
    Result<IssuedLeaf> leaf = error(Code::Timeout, "the certificate has not been issued yet");
    std::uint64_t roots_index = 0;  // when it was asked for
    MonoTime renew_at{};
    bool asking = false;
    std::list<Waiter> waiters{};
  };

  void work();
  void ask(const std::string& service, Entry& entry);
  void take(Entry& entry, Result<IssuedLeaf> leaf);

  net::Loop& loop_;
  ServerClient& servers_;
  AgentViewPtr view_;
  std::map<std::string, Entry> entries_;  // by folded name
  net::Timer timer_;
};

}  // namespace mesh::agent
