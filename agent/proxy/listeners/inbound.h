// A connection that another agent made to this host's mesh port. Worker loop only.
//
// Steps: TLS (the server name chooses the certificate, so it names the service) -> preface -> who calls (certificate) -> is it
// allowed -> dial the program -> status -> relay. Until the preface has been read the connection counts as pending, which
// is bounded apart and in time; nothing that the peer says before its certificate is checked is stored or logged as a name.
#pragma once

#include <memory>
#include <string>

#include "agent/proxy/listeners/connection.h"
#include "agent/proxy/balancing/service_loader.h"
#include "agent/proxy/transport/preface.h"
#include "agent/proxy/probe/port_watch.h"
#include "agent/proxy/probe/responder.h"
#include "agent/proxy/transport/program_dial.h"
#include "net/socket/tcp.h"
#include "net/loop/timer.h"
#include "net/tls/handshake.h"

namespace mesh::proxy {

inline constexpr Duration kRefusedLingerTime = seconds(2);  // for the status to be read

class InboundUdpTunnel;

class InboundConnection final : public Connection, net::StreamObserver {
 public:
  // host: for which the connection is counted while it is pending.
  InboundConnection(ConnectionTable& table, std::unique_ptr<net::Stream> accepted, std::string host);
  // The next stream of a pooled connection. data: the start of its preface.
  InboundConnection(ConnectionTable& table, PooledConnection pooled, ByteView data);
  ~InboundConnection() override;

  void start() override;

 private:
  [[nodiscard]] Result<std::string> count_by_site(std::string_view server_name);
  void await_certificate(const ProxySnapshot& at_accept, std::string_view server_name);
  void secured(Result<std::unique_ptr<net::TlsStream>> result);
  void read_peer();
  void start_pooled();
  void await_preface(const ServiceName& service, ByteView data);
  void on_data(ByteView data) override;
  void on_end() override;
  void on_failed(const Error& error) override;
  void preface_read(ByteView rest);
  void call(const Preface& preface);
  void serve_probe(const Preface& preface);
  void serve_watch(const Preface& preface);
  void serve_udp(const LocalInstance* instance, const std::string& port, const ClientIp& client);
  void wind_down() override;
  void dialled(Result<std::unique_ptr<net::ByteStream>> result);
  void answer(const EndReport& report);
  void refuse(EndReport report, bool is_failure = true);
  void time_over();
  void no_longer_pending();
  void release() override;

  std::unique_ptr<net::Stream> accepted_;
  std::unique_ptr<PooledConnection> pooled_;  // until start()
  std::shared_ptr<const net::TrustBundle> trust_;  // of the time of the accept
  std::unique_ptr<net::TlsHandshake> handshake_;
  std::unique_ptr<ServiceWait> certificate_wait_;  // pauses the handshake, or follows that of a person
  std::unique_ptr<ServiceWait> caller_wait_;       // for the catalog to confirm the client's address
  std::unique_ptr<net::TlsStream> stream_;
  std::unique_ptr<net::Timer> timer_;
  std::unique_ptr<ProgramDial> connect_;
  std::unique_ptr<ProbeResponder> probe_;
  std::unique_ptr<PortWatch> watch_;
  std::unique_ptr<InboundUdpTunnel> udp_;
  FrameReader reader_;
  Bytes early_;  // of the calling program, until its destination is connected
  std::size_t client_bytes_ = 0;  // at its end, behind a header that the agent added
  model::Timeouts timeouts_;
  std::unique_ptr<EndReport> refusal_;  // set once the status of a refusal is sent
  std::optional<std::string> pending_host_;
  bool preface_done_ = false;
  bool timeout_is_final_ = false;  // of the connection to the application
  bool peer_ended_ = false;
};

}  // namespace mesh::proxy
