#include "net/socket/handed_stream.h"

#include "net/socket/tcp.h"
#include "net/tls/session.h"
#include "net/tls/tls_stream.h"

namespace mesh::net {

MESH_MESSAGE_TABLE(TrafficKey, MESH_TRAFFIC_KEY_FIELDS)
MESH_MESSAGE_TABLE(HandedTls, MESH_HANDED_TLS_FIELDS)
MESH_MESSAGE_TABLE(HandedState, MESH_HANDED_STATE_FIELDS)

namespace {

bool is_key(const TrafficKey& key) { return key.key.size() == kTrafficKeyBytes && key.salt.size() == kTrafficSaltBytes && key.sequence != 0; }

}  // namespace

Result<std::unique_ptr<ByteStream>> take_over(Loop& loop, HandedStream handed) {
  MESH_TRY(socket, Stream::adopt(loop, handed.socket.release(), handed.state.read_ended));
  if (!handed.state.unsent.empty()) socket->write_owned(std::move(handed.state.unsent));
  if (handed.state.write_ended) socket->shutdown_write();
  if (!handed.state.tls) return std::unique_ptr<ByteStream>(std::move(socket));
  HandedTls& tls = *handed.state.tls;
  if (!is_key(tls.write) || !is_key(tls.read)) return error(Code::Invalid, "a connection was handed over with an invalid key");
  TlsSession session;
  session.write = std::move(tls.write);
  session.read = std::move(tls.read);
  session.ended = tls.ended;
  session.bare_end = tls.bare_end;
  return std::unique_ptr<ByteStream>(std::make_unique<TlsStream>(std::move(socket), std::move(session), std::move(tls.unopened)));
}

}  // namespace mesh::net
