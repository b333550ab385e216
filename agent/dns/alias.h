// An answer that ends in a CNAME out of our domains gets the addresses of that name from the recursors (RFC 1034 section 4.3.2, step 3a):
// the resolvers of glibc and musl do not ask again. Pure; any thread.
#pragma once

#include <optional>

#include "agent/dns/message.h"
#include "agent/dns/settings.h"

namespace mesh::dns {

struct OutsideAlias {
  Question question;          // for the recursors
  std::size_t name_offset;    // of its name in the reply
  std::size_t answers_end;    // likewise
};

// Of a reply of answer(). None: it is not for addresses, ends otherwise, or the client does not want recursion or may not have it.
[[nodiscard]] std::optional<OutsideAlias> outside_alias(ByteView reply, const Settings& settings);
// The reverse, for a recursor's reply that ends in a CNAME into our domains, as for a Kubernetes ExternalName.
[[nodiscard]] std::optional<OutsideAlias> inside_alias(ByteView reply, const Settings& settings);
// Replaces the recursor's verdict on that name with our own answer.
void complete_inside_alias(Bytes& reply, const OutsideAlias& alias, ByteView answered);
[[nodiscard]] Bytes query_of(const Question& question);
// Adds the addresses in what a recursor has answered, as those of the alias itself, as many as fit kUdpPlainMax.
void add_alias_addresses(Bytes& reply, const OutsideAlias& alias, ByteView answered);

// Whether a reply to a query for addresses has only CNAME records.
[[nodiscard]] bool ends_in_alias(ByteView reply);

}  // namespace mesh::dns
