#include "federation/establish_relay.h"

#include "federation/tunnel_set.h"
#include "net/loop/loop.h"

namespace mesh::federation {

EstablishRelay::EstablishRelay(std::unique_ptr<net::Stream> client, GatewayDial::Target servers,
                               UniqueFunction<void()> on_done)
    : on_done_(std::move(on_done)),
      dial_(client->loop(), std::move(servers), client->loop().now() + kTunnelConnectTimeout,
            [this](Result<std::unique_ptr<net::Stream>> server) { on_connected(std::move(server)); }),
      timeout_(client->loop(), [this] { finish(); }) {
  client_.stream = std::move(client);
  timeout_.start_after(kEstablishTimeout);
}

void EstablishRelay::on_connected(Result<std::unique_ptr<net::Stream>> server) {
  client_.stream->write_owned(encode_tunnel_status(server.ok() ? TunnelStatus::Ok : TunnelStatus::NotReady));
  if (!server.ok()) return finish();
  server_.stream = std::move(*server);
  for (Side* side : {&client_, &server_}) {
    side->stream->set_observer(side);
    side->stream->resume_reading();
  }
}

void EstablishRelay::Side::on_data(ByteView data) {
  if (stream->bytes_read_total() > kEstablishBytesMax) return relay.finish();
  other().stream->write(data);
}

void EstablishRelay::Side::on_write_closed() {
  write_closed = true;
  if (other().write_closed) relay.finish();
}

}  // namespace mesh::federation
