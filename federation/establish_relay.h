// On a dedicated gateway, relays a joining server's connection to a local server. The client is not
// authenticated, so the connection is limited in time and size and needs no flow control.
#pragma once

#include "federation/gateway_dial.h"

namespace mesh::federation {

inline constexpr Duration kEstablishTimeout = seconds(30);
inline constexpr std::size_t kEstablishBytesMax = 2 * 1024 * 1024;  // in each direction

class EstablishRelay {
 public:
  // Sends the status to the client. `on_done` must destroy the relay.
  EstablishRelay(std::unique_ptr<net::Stream> client, GatewayDial::Target servers,
                 UniqueFunction<void()> on_done);

 private:
  struct Side final : net::StreamObserver {
    explicit Side(EstablishRelay& owner) : relay(owner) {}
    [[nodiscard]] Side& other() const { return this == &relay.client_ ? relay.server_ : relay.client_; }
    void on_data(ByteView data) override;
    void on_end() override { other().stream->shutdown_write(); }
    void on_write_closed() override;
    void on_failed(const Error&) override { relay.finish(); }

    EstablishRelay& relay;
    std::unique_ptr<net::Stream> stream;
    bool write_closed = false;
  };
  void on_connected(Result<std::unique_ptr<net::Stream>> server);
  void finish() { std::exchange(on_done_, nullptr)(); }

  Side client_{*this};
  Side server_{*this};
  UniqueFunction<void()> on_done_;
  GatewayDial dial_;
  net::Timer timeout_;
};

}  // namespace mesh::federation
