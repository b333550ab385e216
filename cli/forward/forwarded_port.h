// The loopback port of `meshctl forward`. It opens a TLS connection to the forwarding host for each client,
// and reports on standard error why a connection failed. Main thread.
#pragma once

#include <list>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "cli/client.h"
#include "cli/forward/forward_relay.h"
#include "cli/forward/own_user.h"

namespace mesh::cli {

inline constexpr std::size_t kForwardedConnectionsMax = 256;  // each takes two of usually 1024 descriptors

struct ForwardTarget {
  std::string name;  // SERVICE[:PORT]
  std::string path;
  UniqueFunction<Result<std::string>()> read_token;  // called for each request, so a new login takes effect
  std::string token_remedy;
};

class ForwardedPort {
 public:
  // REQUIRES a client for an HTTPS address.
  ForwardedPort(Client& client, ForwardTarget target);

  // The forwarding host's description of the access, or the reason why there is none.
  [[nodiscard]] Result<JsonValue> check();
  // Port 0 selects a free one.
  [[nodiscard]] Result<net::Address> listen(std::uint16_t port);
  // Stops accepting, and runs the loop while clients' data is in flight, or until `interrupted`. Returns
  // false if some was not delivered.
  [[nodiscard]] bool drain(const bool& interrupted);

 private:
  struct Connection {
    std::optional<ForwardRelay> relay;
    std::unique_ptr<net::Http1Call> upgrade;
    std::string token;  // with which it was opened
  };

  [[nodiscard]] Status load_token();
  [[nodiscard]] Error with_remedy(const Error& failure) const;
  void accept(std::unique_ptr<net::Stream> stream);
  void dial(Connection& connection);
  void on_end(const Connection& connection, ForwardRelay::End end, const std::string& reason);
  void sweep();
  void explain_cut();
  void report(const std::string& text);

  Client& client_;
  ForwardTarget target_;
  std::string token_;  // the latest that was read
  std::optional<OwnUser> own_user_;
  std::unique_ptr<net::StreamListener> listener_;
  std::list<Connection> connections_;
  net::Timer sweep_;
  bool draining_ = false;
  bool lost_data_ = false;                 // that a client had sent, without the client noticing
  std::optional<std::string> cut_reason_;  // set until the cut has been explained
  std::string cut_token_;
  net::Timer explain_;
  std::unique_ptr<net::Http1Call> explanation_;
  std::set<std::string> reported_;  // since reported_since_
  MonoTime reported_since_{};
};

}  // namespace mesh::cli
