// A connection on its way from one process to its successor: the socket, and what the first one knows besides. The peer
// notices nothing. ByteStream::hand_over() gives it, take_over() makes a stream of it again.
//
// The state holds the keys of TLS: it may go through the kernel's memory, never to a disk. Each key goes on in one process
// alone, since a nonce must not be used twice. Thread: values.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>

#include "base/bytes.h"
#include "base/os/fd.h"
#include "base/schema/message.h"
#include "base/result.h"

namespace mesh::net {

class ByteStream;
class Loop;

inline constexpr std::size_t kTrafficKeyBytes = 16;
inline constexpr std::size_t kTrafficSaltBytes = 4;

// One direction of TLS (tls/record.h).
#define MESH_TRAFFIC_KEY_FIELDS(F)                                            \
  F(1, std::string, key, "Key", "of AES-128-GCM, kTrafficKeyBytes", kBytes)    \
  F(2, std::string, salt, "Salt", "of its nonces, kTrafficSaltBytes", kBytes)  \
  F(3, std::uint64_t, sequence, "Sequence", "of the next record, never 0: Finished was that")
struct TrafficKey {
  MESH_MESSAGE(TrafficKey, MESH_TRAFFIC_KEY_FIELDS)
};

#define MESH_HANDED_TLS_FIELDS(F)                                                          \
  F(1, TrafficKey, write, "Write", "")                                                      \
  F(2, TrafficKey, read, "Read", "")                                                        \
  F(3, std::string, unopened, "Unopened", "encrypted bytes that were read already", kBytes) \
  F(4, bool, ended, "Ended", "the peer's end came and was not told yet") \
  F(5, bool, bare_end, "BareEnd", "an end without close_notify is one")
struct HandedTls {
  MESH_MESSAGE(HandedTls, MESH_HANDED_TLS_FIELDS)
};

#define MESH_HANDED_STATE_FIELDS(F)                                                                   \
  F(1, std::string, unsent, "Unsent", "what goes to the socket before anything else", kBytes)         \
  F(2, bool, write_ended, "WriteEnded", "the end follows it")                                         \
  F(3, bool, read_ended, "ReadEnded", "the socket's end was read already")                            \
  F(4, std::optional<HandedTls>, tls, "Tls", "none: the socket's bytes are the stream's")
struct HandedState {
  MESH_MESSAGE(HandedState, MESH_HANDED_STATE_FIELDS)
};

struct HandedStream {
  UniqueFd socket;  // none: the stream had failed
  HandedState state{};
};

// Nothing is read before resume_reading(). Errors: Io, Invalid (keys of another length).
[[nodiscard]] Result<std::unique_ptr<ByteStream>> take_over(Loop& loop, HandedStream handed);

}  // namespace mesh::net
