// Decodes and renders large KV responses on the CPU pool. API loop only.
#pragma once

#include "agent/http_api/call.h"
#include "base/byte_quota.h"
#include "net/loop/work_queue.h"

namespace mesh::agent {

inline constexpr std::size_t kInlineKvBytesMax = std::size_t{128} << 10;
inline constexpr std::size_t kQueuedKvBytesMax = std::size_t{128} << 20;

class KvRenderer {
 public:
  KvRenderer(net::Loop& loop, ByteQuota& bodies)
      : bodies_(bodies), queue_(loop.ref(), net::WorkerPool::cpu(), {.capacity = kQueuedKvBytesMax}) {}

  // Empty if the loop should render the response itself. With a full queue, that slows the arrival of more.
  [[nodiscard]] std::optional<net::WorkQueue::Ticket> reserve(const Call& call, std::size_t size);
  // `encoded` is a KvReadResponse.
  void add(net::WorkQueue::Ticket ticket, std::unique_ptr<Call> call, Bytes encoded, RenderStored render,
           ThenStored otherwise);

 private:
  struct Output {
    model::KvReadResponse response;  // without its rows if there is a body
    Bytes body;
  };

  void send(Call& call, Output output);

  ByteQuota& bodies_;
  net::WorkQueue queue_;
};

}  // namespace mesh::agent
