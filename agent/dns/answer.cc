#include "agent/dns/answer.h"

#include "agent/dns/resolve.h"
#include "agent/dns/writer.h"

namespace mesh::dns {
namespace {

std::size_t size_limit(const Query& query, Client client, const Settings& settings) {
  if (client.tcp) return kMessageMax;
  if (!query.edns) return kUdpPlainMax;
  const std::size_t cap = client.loopback ? settings.udp_payload_loopback_max : settings.udp_payload_max;
  return std::max<std::size_t>(kUdpPlainMax, std::min<std::size_t>(query.edns->udp_size, cap));
}

Outcome only_header(const Query& query, Rcode rcode, Note note, Bytes& reply) {
  Writer writer(reply, kUdpPlainMax, false);
  writer.finish(query.header, {.rcode = rcode}, 0);
  return {.step = Step::Reply, .rcode = rcode, .note = note};
}

// The SOA says how long the absence may be remembered: the smaller of its TTL and its last field (RFC 2308).
void add_negative_soa(Lookup& lookup) {
  if (lookup.location.domain == nullptr) return;
  const Soa soa = soa_of(lookup);
  lookup.writer.add_soa(Section::Authority, *lookup.location.domain, soa.negative_ttl_s, soa);
}

class Answering {
 public:
  Answering(const Query& query, Client client, const Settings& settings, Bytes& reply)
      : query_(query),
        settings_(settings),
        reply_(reply),
        recursion_(client.recursion || settings.recursion == Recursion::Everybody || (settings.recursion == Recursion::ThisHost && client.loopback)),
        writer_(reply, size_limit(query, client, settings), query.edns.has_value()) {
    writer_.question(query.question);
  }

  Outcome run(const Zone* zone, Rng& rng) {
    if (query_.edns && query_.edns->version != 0) return finish(Rcode::BadVers, Note::Unsupported);
    const std::uint16_t klass = query_.question.klass;
    if (klass != kClassIn && klass != kClassAny) return finish(Rcode::Refused, Note::Unsupported);
    const std::uint16_t type = query_.question.type;
    if (type == static_cast<std::uint16_t>(Type::Axfr) || type == static_cast<std::uint16_t>(Type::Ixfr)) {
      return finish(Rcode::NotImp, Note::Unsupported);
    }
    const Location location = locate(query_.question.name, settings_, zone);
    place_ = location.place;
    if (place_ == Place::Outside) return outside();
    if (zone == nullptr && may_forward(location)) return not_loaded(location, Miss::Unavailable);
    if (zone == nullptr) return finish(Rcode::ServFail, Note::NoCatalog);
    return inside(location, *zone, rng);
  }

 private:
  Outcome outside() {
    if (!recursion_ || !query_.header.recursion_desired()) {
      return finish(Rcode::Refused, Note::OutsideDomain);
    }
    return {.step = Step::Forward, .place = place_};
  }

  Outcome inside(const Location& location, const Zone& zone, Rng& rng) {
    Lookup lookup{query_.question, location, zone, settings_, rng, writer_, kQuestionName, 0};
    const Found found = resolve(lookup);
    if (const Miss miss = zone.take_miss(); miss != Miss::None) return not_loaded(location, miss);
    if (found == Found::NoName && is_site_address(location)) return outside();
    authoritative_ = true;
    if (writer_.records() == 0 && !writer_.truncated()) add_negative_soa(lookup);
    Outcome outcome = finish(found == Found::NoName ? Rcode::NxDomain : Rcode::NoError,
                             place_ == Place::OtherDatacenter ? Note::OtherDatacenter : Note::None);
    outcome.site_first = is_site_address(location) && query_.header.recursion_desired();
    return outcome;
  }

  // Reverse lookups of other networks' addresses keep working without a server.
  Outcome not_loaded(const Location& location, Miss miss) {
    write_not_loaded(query_, recursion_, reply_);
    const Step step = miss == Miss::Loading ? Step::Wait : may_forward(location) ? Step::Forward : Step::Reply;
    return {.step = step, .rcode = Rcode::ServFail, .note = Note::NotLoaded, .place = place_};
  }

  [[nodiscard]] bool may_forward(const Location& location) const {
    return is_site_address(location) && recursion_ && query_.header.recursion_desired();
  }

  static bool is_site_address(const Location& location) {
    return location.place == Place::Reverse && !is_mesh_address(location.address);
  }

  // 127.128.0.0/10: ours on every host, so that no question about it leaves this one.
  static bool is_mesh_address(std::string_view bytes) {
    return bytes.size() == 4 && bytes[0] == 127 && (static_cast<unsigned char>(bytes[1]) & 0xc0) == 0x80;
  }

  Outcome finish(Rcode rcode, Note note) {
    writer_.finish(query_.header,
                   {.authoritative = authoritative_, .recursion_available = recursion_, .rcode = rcode},
                   static_cast<std::uint16_t>(kUdpPayloadMax));
    return {.step = Step::Reply, .rcode = rcode, .note = note, .place = place_, .truncated = writer_.truncated()};
  }

  const Query& query_;
  const Settings& settings_;
  Bytes& reply_;
  const bool recursion_;  // for this client
  Writer writer_;
  Place place_ = Place::Outside;
  bool authoritative_ = false;
};

}  // namespace

std::string_view note_text(Note note) {
  switch (note) {
    case Note::None: return "none";
    case Note::Malformed: return "malformed";
    case Note::Unsupported: return "unsupported";
    case Note::OtherDatacenter: return "unknown datacenter";
    case Note::OutsideDomain: return "outside of the domain and no recursion";
    case Note::NoCatalog: return "no catalog yet";
    case Note::NotLoaded: return "not loaded";
  }
  return "none";
}

Outcome answer(ByteView packet, Client client, const Zone* zone, const Settings& settings, Rng& rng, Bytes& reply) {
  CHECK(!settings.domains.empty(), "DNS without a domain");
  const Query query = parse_query(packet);
  switch (query.fault) {
    case QueryFault::None: break;
    case QueryFault::Silence: return {.step = Step::Silence, .note = Note::Malformed};
    case QueryFault::FormErr: return only_header(query, Rcode::FormErr, Note::Malformed, reply);
    case QueryFault::NotImp: return only_header(query, Rcode::NotImp, Note::Unsupported, reply);
  }
  return Answering(query, client, settings, reply).run(zone, rng);
}

void write_failure(const Query& query, Rcode rcode, bool recursion_available, Bytes& reply) {
  Writer writer(reply, kUdpPlainMax, query.edns.has_value());
  if (query.has_question) writer.question(query.question);
  writer.finish(query.header, {.recursion_available = recursion_available, .rcode = rcode},
                static_cast<std::uint16_t>(kUdpPayloadMax));
}

void write_not_loaded(const Query& query, bool recursion_available, Bytes& reply) {
  constexpr std::uint16_t kExtendedErrorOption = 15, kNotReady = 14;
  constexpr std::string_view kText = "the agent has not loaded this name";
  write_failure(query, Rcode::ServFail, recursion_available, reply);
  if (!query.edns) return;
  Bytes option;
  append_be16(option, kExtendedErrorOption);
  append_be16(option, static_cast<std::uint16_t>(sizeof kNotReady + kText.size()));
  append_be16(option, kNotReady);
  option += kText;
  store_be16(&reply[reply.size() - 2], option.size());  // the reply ends with the OPT record's data length
  reply += option;
}

}  // namespace mesh::dns
