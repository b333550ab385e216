#include "agent/dns/reply_cache.h"

#include <algorithm>

#include "agent/dns/message.h"

namespace mesh::dns {
namespace {

constexpr std::size_t kTtlBeforeData = 6;  // it and the data's length

// Adds where its TTLs stand. The least of them; zero: it is not to be kept.
Duration life_of(ByteView reply, std::vector<std::size_t>& ttls) {
  Reader reader(reply);
  const auto header = reader.header();
  if (!header || header->truncated() || header->question_count != 1 || !reader.question()) return {};
  const auto rcode = static_cast<Rcode>(header->flags & 0xf);
  Duration life = kReplyFreshMax;
  bool vouched = rcode == Rcode::NoError && header->answer_count != 0;  // else by a SOA
  for (int i = 0; i < header->answer_count + header->authority_count + header->additional_count; ++i) {
    const auto record = reader.record();
    if (!record || (record->type == static_cast<std::uint16_t>(Type::Opt) && record->ttl_s >> 24 != 0)) return {};  // or a further rcode
    if (record->type == static_cast<std::uint16_t>(Type::Opt)) continue;
    ttls.push_back(record->data_offset - kTtlBeforeData);
    life = std::min<Duration>(life, seconds(record->ttl_s >> 31 == 0 ? record->ttl_s : 0));
    if (record->type != static_cast<std::uint16_t>(Type::Soa) || record->data.size() < 4 || i < header->answer_count) continue;
    life = std::min<Duration>(life, seconds(read_be32(record->data.substr(record->data.size() - 4))));
    vouched = rcode == Rcode::NoError || rcode == Rcode::NxDomain;
  }
  return vouched ? life : Duration{};
}

void store_ttl(Bytes& reply, std::size_t at, std::uint32_t ttl_s) {
  Bytes bytes;
  append_be32(bytes, ttl_s);
  reply.replace(at, bytes.size(), bytes);
}

}  // namespace

void ReplyCache::put(MonoTime now, const std::string& key, ByteView reply) {
  if (find(key) != nullptr) drop(kept_.begin());
  Kept next{key, Bytes(reply), {}, now, {}};
  next.until = now + life_of(reply, next.ttls);
  if (next.until == now) return;
  bytes_ += next.bytes();
  kept_.push_front(std::move(next));
  by_key_[kept_.front().key] = kept_.begin();
  while (bytes_ > kReplyCacheBytesMax) drop(std::prev(kept_.end()));
}

std::optional<Bytes> ReplyCache::fresh(MonoTime now, const std::string& key) {
  const Kept* kept = find(key);
  if (kept == nullptr || now >= kept->until) return std::nullopt;
  Bytes reply = kept->reply;
  const auto age_s = static_cast<std::uint32_t>(std::chrono::ceil<seconds>(now - kept->since).count());
  for (const std::size_t at : kept->ttls) store_ttl(reply, at, read_be32(ByteView(reply).substr(at)) - age_s);
  return reply;
}

std::optional<Bytes> ReplyCache::stale(MonoTime now, const std::string& key) {
  const Kept* kept = find(key);
  if (kept == nullptr || now >= kept->until + kReplyStaleMax) return std::nullopt;
  Bytes reply = kept->reply;
  for (const std::size_t at : kept->ttls) store_ttl(reply, at, kStaleTtlSeconds);
  return reply;
}

const ReplyCache::Kept* ReplyCache::find(const std::string& key) {
  const auto found = by_key_.find(key);
  if (found == by_key_.end()) return nullptr;
  kept_.splice(kept_.begin(), kept_, found->second);
  return &kept_.front();
}

void ReplyCache::drop(std::list<Kept>::iterator kept) {
  bytes_ -= kept->bytes();
  by_key_.erase(kept->key);
  kept_.erase(kept);
}

}  // namespace mesh::dns
