#include "agent/dns/alias.h"

#include <algorithm>

namespace mesh::dns {

namespace {

constexpr std::uint16_t kRecursionDesired = 0x0100, kRecursionAvailable = 0x0080, kNamePointer = 0xc000;
constexpr std::size_t kAnswerCountOffset = 6;

bool is_type(std::uint16_t number, Type type) { return number == static_cast<std::uint16_t>(type); }

}  // namespace

std::optional<OutsideAlias> outside_alias(ByteView reply, const Settings& settings) {
  Reader reader(reply);
  const auto header = reader.header();
  if (!header || !header->recursion_desired() || (header->flags & kRecursionAvailable) == 0 || header->truncated()) return std::nullopt;
  const auto question = reader.question();
  if (!question || header->authority_count != 0 || (!is_type(question->type, Type::A) && !is_type(question->type, Type::Aaaa))) return std::nullopt;
  std::optional<Record> last;
  for (std::uint16_t i = 0; i < header->answer_count; ++i)
    if (last = reader.record(); !last || !is_type(last->type, Type::Cname)) return std::nullopt;
  const auto name = last ? Reader(reply, last->data_offset).name() : std::nullopt;
  if (!name || std::any_of(settings.domains.begin(), settings.domains.end(), [&name](const Name& ours) { return name->is_within(ours); })) return std::nullopt;
  return OutsideAlias{{*name, question->type, kClassIn}, last->data_offset, reader.offset()};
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
