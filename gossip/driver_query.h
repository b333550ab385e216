// Queries that leave no trace in the pool, so that a host can look for another user of its node ID before it
// joins. docs/internals/formats/gossip.md, "Identity queries". Loop thread only.
#pragma once

#include <map>
#include <memory>
#include <optional>

#include "base/function.h"
#include "gossip/driver_streams.h"

namespace mesh::gossip {

// Each callback runs once, by its deadline. Destroying the object cancels all queries.
class IdentityQuery final : private StreamUser {
 public:
  IdentityQuery(net::Loop& loop, const NodeId& id) : id_(id_bytes(id)), streams_(loop, *this) {}

  // REQUIRED before the first query.
  void set_seal(std::shared_ptr<const Seal> seal) { seal_ = std::move(seal); }

  // Asks a member where the node is. Errors: Unavailable (no response), NotFound.
  void locate(const net::Address& member, MonoTime deadline, UniqueFunction<void(Result<net::Address>)> done);

  // Yields the claim of the process at `address` if it uses the node ID. Release 0.1.0 has an empty claim.
  void probe(const net::Address& address, ByteView challenge, MonoTime deadline,
             UniqueFunction<void(std::optional<Bytes>)> done);

 private:
  using OnResponse = UniqueFunction<void(const StreamMessage*)>;  // null: no response

  void send(const net::Address& to, const StreamMessage& request, MonoTime deadline, OnResponse on_response);
  [[nodiscard]] std::shared_ptr<const Seal> stream_seal() const override { return seal_; }
  [[nodiscard]] std::optional<Bytes> answer(StreamQuestion) override { return std::nullopt; }
  void stream_ended(Event event) override;
  void stream_refused(const Error&, const net::Address&) override {}

  Bytes id_;
  std::shared_ptr<const Seal> seal_;
  std::map<StreamId, OnResponse> pending_;
  DriverStreams streams_;
};

}  // namespace mesh::gossip
