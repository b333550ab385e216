// ProgramDial: connects to the program of an instance that is this host's. Most run here, at one address. A service may also be on
// a machine without an agent (docs/reference/service-definitions.md, "External services"), which may have several: they are tried as
// RFC 8305 has it, one more every kNextAddressAfter until one answers, and the first that does is taken.
//
// If 127.0.0.1 refuses the connection, ::1 is tried, provided that ProcessRules accepts the listener there.
// A connection to a Unix socket is used only if the worker's SocketGuard accepts its peer.
// A listener of a service to which the instance yields counts as a refusal (listener_guard.h).
//
// With preserve_client_ip the application sees `client` (shown_addresses.h), and an IPv6 client prefers its IPv6 listener.
// A person appears as a placeholder in any case.
//
// Where the service says so (`tls`) it is called by TLS, with certificate, name and dates checked.
//
// Worker loop only. on_done is called once, never from inside the constructor, and may destroy the object. Destroying cancels.
// Errors: as StreamConnect, of several addresses that of the last to fail; as TlsHandshake.
#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "agent/proxy/snapshot/snapshot.h"
#include "agent/proxy/transport/shown_addresses.h"
#include "base/function.h"
#include "model/reason_code.h"
#include "net/socket/byte_stream.h"
#include "net/socket/tcp.h"
#include "net/loop/timer.h"
#include "net/tls/handshake.h"

namespace mesh::proxy {

class TransportContext;
struct ProxyLimits;

inline constexpr Duration kNextAddressAfter = milliseconds(250);

class ProgramDial {
 public:
  using OnDone = UniqueFunction<void(Result<std::unique_ptr<net::ByteStream>>)>;

  // where: find_dial() of the instance. deadline: kNever for usual_dial_time(). The instance's own connect timeout replaces it.
  ProgramDial(TransportContext& worker, const LocalInstance& instance, const net::Endpoint& where, MonoTime deadline, OnDone on_done,
              const ClientIp& client = {});
  ProgramDial(const ProgramDial&) = delete;
  ProgramDial& operator=(const ProgramDial&) = delete;

 private:
  void dial_socket(const std::string& instance, const net::Endpoint& where);
  void try_next();
  [[nodiscard]] Status check_owner(const net::Address& to) const;
  void connected(Result<std::unique_ptr<net::Stream>> result);
  void record_handshake(const Error* why) const;  // null: it succeeded
  void finish(Result<std::unique_ptr<net::ByteStream>> result);

  TransportContext& worker_;
  MonoTime deadline_{};
  OnDone on_done_;
  std::vector<net::Endpoint> left_;  // the next one last
  std::size_t under_way_ = 0;
  std::vector<std::unique_ptr<net::StreamConnect>> attempts_;
  std::optional<net::Timer> next_;  // where there are several addresses
  std::optional<std::uint16_t> ipv6_port_;  // set until ::1 has been tried
  std::optional<Error> ipv4_failure_;
  std::optional<ClientIpSetting> setting_;
  ClientIp client_;
  bool remote_ = false;
  RangeOwners yields_to_;
  std::vector<std::unique_ptr<net::Timer>> refusals_;  // attempts that check_owner() has stopped
  std::optional<OutsideServer> tls_;
  std::string tls_instance_;  // its ID, if tls_ is set
  std::unique_ptr<net::TlsHandshake> handshake_;
};

// How long a call waits for the application to accept a connection if it has another instance to go to.
[[nodiscard]] Duration usual_dial_time(const ProxyLimits& limits, const LocalInstance& instance, const net::Endpoint& where);

// What the error of a dial means to whoever called.
[[nodiscard]] model::ReasonCode dial_reason(const Error& error);

}  // namespace mesh::proxy
