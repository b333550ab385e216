#include "agent/dns/site_lookups.h"

#include <algorithm>

#include "agent/dns/relay.h"
#include "base/ascii.h"
#include "net/loop/loop.h"

namespace mesh::dns {
namespace {

std::string folded_question(ByteView query) {
  std::string name(parse_query(query).question.name.wire());
  std::ranges::transform(name, name.begin(), [](char c) { return to_lower(c); });
  return name;
}

enum class SiteReply : std::uint8_t {
  Record,
  NoRecord,
  Failure,  // or a name in the mesh's domains, which came from an agent and may be outdated
};

SiteReply classify_site_reply(ByteView reply, const Settings& settings) {
  constexpr auto kPtr = static_cast<std::uint16_t>(Type::Ptr);
  Reader reader(reply);
  const auto header = reader.header();
  const auto question = reader.question();
  if (!header || !question || is_refusal(reply)) return SiteReply::Failure;
  if (static_cast<Rcode>(header->flags & 0xf) != Rcode::NoError) return SiteReply::NoRecord;
  if (header->truncated() || question->type != kPtr) return SiteReply::Record;
  for (std::uint16_t i = 0; i < header->answer_count; ++i) {
    const auto record = reader.record();
    const auto name = record ? Reader(reply, record->data_offset).name() : std::nullopt;
    if (!record || record->type != kPtr || !name) continue;
    const auto contains = [&name](const Name& domain) { return name->is_within(domain); };
    return std::ranges::any_of(settings.domains, contains) ? SiteReply::Failure : SiteReply::Record;
  }
  return SiteReply::NoRecord;
}

}  // namespace

void SiteLookups::ask(Forwarder& forwarder, Request request) {
  const MonoTime now = loop_.now();
  const auto failed = failed_at_.find(folded_question(request.query));
  const bool retry = failed != failed_at_.end() && now - failed->second < kSiteFailureMemory;
  const Key key(now + (retry ? kSiteRetryWait : kSiteWait), ++serial_);
  std::optional<Bytes> stale = forwarder.stale_reply(request.query, request.over_tcp);
  forwarder.ask(request.query, request.over_tcp,
                [this, key](const Result<Bytes>& reply) { on_forwarded(key, reply); });
  pending_.emplace(key, Pending{std::move(request), now, std::move(stale)});
  timer_.start_at(pending_.begin()->first.first);
}

void SiteLookups::on_forwarded(const Key& key, const Result<Bytes>& reply) {
  const auto found = pending_.find(key);
  if (found == pending_.end()) return;
  const Pending& pending = found->second;
  // A forwarder that gets no response returns the stale one.
  if (!reply.ok() || *reply == pending.stale ||
      classify_site_reply(*reply, *pending.request.settings) == SiteReply::Failure)
    return finish(key, std::nullopt);
  failed_at_.erase(folded_question(pending.request.query));
  finish(key, *reply);
}

void SiteLookups::finish(const Key& key, std::optional<Bytes> site_reply) {
  Pending pending = std::move(pending_.extract(key).mapped());
  Request& request = pending.request;
  if (!site_reply) {
    remember_failure(pending);
    site_reply = std::move(pending.stale);
  }
  if (site_reply && classify_site_reply(*site_reply, *request.settings) == SiteReply::Record)
    return request.on_reply(std::move(*site_reply));
  request.catalog_replies.add();
  request.on_reply(std::move(request.catalog_reply));
}

void SiteLookups::remember_failure(const Pending& pending) {
  if (loop_.now() - pending.started < kSiteRetryWait) return;
  if (failed_at_.size() >= kSiteLookupsMax) failed_at_.clear();
  failed_at_[folded_question(pending.request.query)] = loop_.now();
}

// A reply may make its TCP connection read further queries, which adds to `pending_`.
void SiteLookups::expire() {
  while (!pending_.empty() && pending_.begin()->first.first <= loop_.now())
    finish(Key(pending_.begin()->first), std::nullopt);
  if (!pending_.empty()) timer_.start_at(pending_.begin()->first.first);
}

}  // namespace mesh::dns
