#include "agent/dns/alias.h"

#include <algorithm>

namespace mesh::dns {

namespace {

constexpr std::uint16_t kRecursionDesired = 0x0100, kRecursionAvailable = 0x0080, kNamePointer = 0xc000;
constexpr std::size_t kAnswerCountOffset = 6;

bool is_type(std::uint16_t number, Type type) { return number == static_cast<std::uint16_t>(type); }

// Of a reply to a query for addresses whose answers are all CNAMEs.
std::optional<OutsideAlias> last_alias(ByteView reply) {
  Reader reader(reply);
  const auto header = reader.header();
  if (!header || header->truncated()) return std::nullopt;
  const auto question = reader.question();
  if (!question || (!is_type(question->type, Type::A) && !is_type(question->type, Type::Aaaa))) return std::nullopt;
  std::optional<Record> last;
  for (std::uint16_t i = 0; i < header->answer_count; ++i)
    if (last = reader.record(); !last || !is_type(last->type, Type::Cname)) return std::nullopt;
  const auto name = last ? Reader(reply, last->data_offset).name() : std::nullopt;
  if (!name) return std::nullopt;
  return OutsideAlias{{*name, question->type, kClassIn}, last->data_offset, reader.offset()};
}

bool is_inside(const OutsideAlias& alias, const Settings& settings) {
  return std::ranges::any_of(settings.domains, [&alias](const Name& ours) { return alias.question.name.is_within(ours); });
}

}  // namespace

std::optional<OutsideAlias> outside_alias(ByteView reply, const Settings& settings) {
  const auto header = Reader(reply).header();
  if (!header || !header->recursion_desired() || (header->flags & kRecursionAvailable) == 0 || header->authority_count != 0) return std::nullopt;
  auto alias = last_alias(reply);
  return alias && !is_inside(*alias, settings) ? alias : std::nullopt;
}

bool ends_in_alias(ByteView reply) { return last_alias(reply).has_value(); }

std::optional<OutsideAlias> inside_alias(ByteView reply, const Settings& settings) {
  auto alias = last_alias(reply);
  return alias && is_inside(*alias, settings) ? alias : std::nullopt;
}

void complete_inside_alias(Bytes& reply, const OutsideAlias& alias, ByteView answered) {
  constexpr std::uint16_t kRcode = 0x000f, kAuthenticData = 0x0020;
  const Header header = Reader(reply).header().value_or(Header{});
  Bytes options;  // the OPT record
  Reader reader(reply, alias.answers_end);
  for (int i = 0; i < header.authority_count + header.additional_count; ++i) {
    const std::size_t start = reader.offset();
    const auto record = reader.record();
    if (!record) break;
    if (is_type(record->type, Type::Opt)) options = reply.substr(start, reader.offset() - start);
  }
  reply.resize(alias.answers_end);
  reply += options;
  const int rcode = Reader(answered).header().value_or(Header{}).flags & kRcode;
  store_be16(&reply[2], static_cast<std::uint16_t>((header.flags & ~(kRcode | kAuthenticData)) | rcode));
  store_be16(&reply[kAnswerCountOffset + 2], 0);
  store_be16(&reply[kAnswerCountOffset + 4], options.empty() ? 0 : 1);
  add_alias_addresses(reply, alias, answered);
}

Bytes query_of(const Question& question) {
  Bytes query;
  for (const std::uint16_t word : std::initializer_list<std::uint16_t>{0, kRecursionDesired, 1, 0, 0, 0}) append_be16(query, word);
  query += question.name.wire();
  append_be16(query, question.type);
  append_be16(query, question.klass);
  return query;
}

void add_alias_addresses(Bytes& reply, const OutsideAlias& alias, ByteView answered) {
  Reader reader(answered);
  const auto header = reader.header();
  if (!header || !reader.question()) return;
  Bytes added, count;
  std::uint16_t answers = Reader(reply).header()->answer_count;
  std::uint32_t ttl_s = UINT32_MAX;  // the least on the way to an address
  for (std::uint16_t i = 0; i < header->answer_count; ++i) {
    const auto record = reader.record();
    if (!record) break;
    ttl_s = std::min(ttl_s, record->ttl_s);
    if (record->type != alias.question.type || record->data.size() != (is_type(record->type, Type::A) ? 4U : 16U)) continue;
    Bytes one;
    for (const std::uint16_t word : {static_cast<std::uint16_t>(kNamePointer | alias.name_offset), record->type, kClassIn}) append_be16(one, word);
    append_be32(one, ttl_s);
    append_be16(one, record->data.size());
    one += record->data;
    if (reply.size() + added.size() + one.size() > kUdpPlainMax) break;
    added += one;
    ++answers;
  }
  append_be16(count, answers);
  reply.replace(kAnswerCountOffset, count.size(), count).insert(alias.answers_end, added);
}

}  // namespace mesh::dns
