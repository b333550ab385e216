// What recursors have answered, for as long as its TTLs say (RFC 1035 section 7.4, RFC 2308), and for a day more in case that none of
// them answers (RFC 8767). A core: no I/O; one thread.
//
// Kept: whole answers of NOERROR and NXDOMAIN with a record that has a TTL. Limit: kReplyCacheBytesMax; what was not asked for longest goes.
#pragma once

#include <list>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "base/time.h"

namespace mesh::dns {

inline constexpr std::size_t kReplyCacheBytesMax = 512 * 1024;
inline constexpr Duration kReplyFreshMax = hours(1);  // whatever its TTLs say
inline constexpr Duration kReplyStaleMax = hours(24);
inline constexpr std::uint32_t kStaleTtlSeconds = 30;

class ReplyCache {
 public:
  // key: all of the question's packet that the answer may depend on. One that is not to be kept ends the one before.
  void put(MonoTime now, const std::string& key, ByteView reply);
  // With the TTLs that are left.
  [[nodiscard]] std::optional<Bytes> fresh(MonoTime now, const std::string& key);
  // With kStaleTtlSeconds.
  [[nodiscard]] std::optional<Bytes> stale(MonoTime now, const std::string& key);

 private:
  struct Kept {
    std::string key;
    Bytes reply;
    std::vector<std::size_t> ttls;  // where they stand
    MonoTime since, until;

    [[nodiscard]] std::size_t bytes() const { return 256 + key.size() + reply.size() + ttls.size() * sizeof(std::size_t); }
  };

  const Kept* find(const std::string& key);
  void drop(std::list<Kept>::iterator kept);

  std::list<Kept> kept_;  // the last used first
  std::map<std::string_view, std::list<Kept>::iterator> by_key_;
  std::size_t bytes_ = 0;
};

}  // namespace mesh::dns
