#include "net/tls/name_constraints.h"

#include <mbedtls/oid.h>

#include <algorithm>
#include <vector>

#include "base/ascii.h"
#include "net/tls/tls_objects.h"

namespace mesh::net {
namespace {

// Tags of GeneralName and of NameConstraints' two lists.
constexpr int kEmailName = 0x81;
constexpr int kDnsName = 0x82;
constexpr int kDirectoryName = 0xa4;
constexpr int kUriName = 0x86;
constexpr int kIpName = 0x87;
constexpr int kPermittedSubtrees = 0xa0;
constexpr int kExcludedSubtrees = 0xa1;

enum class Overlap : std::uint8_t {
  None,
  Possible,  // too little to be permitted, and enough to be excluded
  Complete,
};

Overlap overlap_if(bool within) { return within ? Overlap::Complete : Overlap::None; }

// mbedTLS identifies a name's type by the tag's number alone.
bool same_name_type(int a, int b) { return ((a ^ b) & MBEDTLS_ASN1_TAG_VALUE_MASK) == 0; }

// A base with a leading dot matches only subdomains.
bool host_within(ByteView host, ByteView base, bool with_subdomains) {
  if (host.ends_with('.')) host.remove_suffix(1);
  if (base.ends_with('.')) base.remove_suffix(1);
  if (base.empty()) return true;
  if (host.size() < base.size()) return false;
  const std::size_t extra = host.size() - base.size();
  if (!same_text(host.substr(extra), base)) return false;
  return extra == 0 || base[0] == '.' || (with_subdomains && host[extra - 1] == '.');
}

Overlap dns_overlap(ByteView name, ByteView base) {
  if (host_within(name, base, true)) return Overlap::Complete;
  const std::size_t dot = base.find('.');
  const bool wildcard_covers_base = name.starts_with("*.") && dot != ByteView::npos &&
                                    host_within(name.substr(2), base.substr(dot + 1), false);
  return wildcard_covers_base ? Overlap::Possible : Overlap::None;
}

Overlap email_overlap(ByteView name, ByteView base) {
  if (base.find('@') != ByteView::npos) return overlap_if(same_text(name, base));
  const std::size_t at = name.rfind('@');
  return at == ByteView::npos ? Overlap::Possible : overlap_if(host_within(name.substr(at + 1), base, false));
}

Overlap uri_overlap(ByteView name, ByteView base) {
  const std::size_t colon = name.find(':');
  if (colon == ByteView::npos || name.substr(colon, 3) != "://") return Overlap::Possible;
  name.remove_prefix(colon + 3);
  const ByteView authority = name.substr(0, name.find_first_of("/?#"));
  if (authority.find_first_of("@[%") != ByteView::npos) return Overlap::Possible;
  return overlap_if(host_within(authority.substr(0, authority.find(':')), base, false));
}

// The base is an address followed by a mask.
Overlap ip_overlap(ByteView address, ByteView base) {
  if (base.size() != 2 * address.size()) return Overlap::None;
  for (std::size_t n = 0; n < address.size(); ++n)
    if (((address[n] ^ base[n]) & base[address.size() + n]) != 0) return Overlap::None;
  return Overlap::Complete;
}

// Compares two relative distinguished names, ignoring ASCII case and the string type.
bool same_rdn(ByteView a, ByteView b) {
  while (!a.empty() || !b.empty()) {
    auto left = take_der(a, kDerSequence), right = take_der(b, kDerSequence);
    if (!left || !right || take_der(*left, MBEDTLS_ASN1_OID) != take_der(*right, MBEDTLS_ASN1_OID))
      return false;
    const auto first = take_der(*left), second = take_der(*right);
    if (!first || !second || !same_text(first->content, second->content)) return false;
  }
  return true;
}

Overlap directory_overlap(ByteView name, ByteView base) {
  auto parts = take_der(name, kDerSequence), prefix = take_der(base, kDerSequence);
  if (!parts || !prefix) return Overlap::Possible;
  while (!prefix->empty()) {
    const auto wanted = take_der(*prefix), part = take_der(*parts);
    if (!wanted) return Overlap::Possible;
    if (!part || !same_rdn(part->content, wanted->content)) return Overlap::None;
  }
  return Overlap::Complete;
}

Overlap overlap_of(const DerElement& name, const DerElement& base) {
  if (!same_name_type(name.tag, base.tag)) return Overlap::None;
  switch (name.tag) {
    case kDnsName:
      return dns_overlap(name.content, base.content);
    case kEmailName:
      return email_overlap(name.content, base.content);
    case kUriName:
      return uri_overlap(name.content, base.content);
    case kIpName:
      return ip_overlap(name.content, base.content);
    case kDirectoryName:
      return directory_overlap(name.content, base.content);
    default:
      return Overlap::Possible;
  }
}

Error malformed_constraints() {
  return error(Code::Unauthenticated, "a CA in its chain has malformed name constraints");
}

Result<std::vector<DerElement>> take_subtrees(ByteView& constraints, int tag) {
  std::vector<DerElement> bases;
  for (ByteView list = take_der(constraints, tag).value_or(ByteView()); !list.empty();) {
    ByteView subtree = take_der(list, kDerSequence).value_or(ByteView());
    const auto base = take_der(subtree);
    if (!base || !subtree.empty()) return malformed_constraints();  // RFC 5280 forbids minimum and maximum
    bases.push_back(*base);
  }
  return bases;
}

// mbedTLS has already checked the structure of the list.
std::vector<ByteView> constraints_of(const mbedtls_x509_crt& certificate) {
  std::vector<ByteView> found;
  ByteView wrapped = der_view(certificate.v3_ext);
  ByteView extensions = take_der(wrapped, kDerSequence).value_or(ByteView());
  while (auto extension = take_der(extensions, kDerSequence)) {
    if (take_der(*extension, MBEDTLS_ASN1_OID) != ByteView(MBEDTLS_OID_NAME_CONSTRAINTS)) continue;
    (void)take_der(*extension, MBEDTLS_ASN1_BOOLEAN);
    found.push_back(take_der(*extension, MBEDTLS_ASN1_OCTET_STRING).value_or(ByteView()));
  }
  return found;
}

std::vector<DerElement> constrained_names(const mbedtls_x509_crt& certificate, bool server) {
  std::vector<DerElement> names;
  for (const auto* name = &certificate.subject_alt_names; name != nullptr && name->buf.p != nullptr;
       name = name->next)
    names.push_back({name->buf.tag, der_view(name->buf)});
  const bool common_name_is_host = server && names.empty();  // mbedTLS then matches it with the server name
  if (certificate.subject.oid.p != nullptr)
    names.push_back({kDirectoryName, der_view(certificate.subject_raw)});
  for (const auto* part = &certificate.subject; part != nullptr; part = part->next) {
    const ByteView type = der_view(part->oid), value = der_view(part->val);
    if (type == MBEDTLS_OID_PKCS9_EMAIL) names.push_back({kEmailName, value});
    if (type == MBEDTLS_OID_AT_CN && common_name_is_host && is_printable_word(value))
      names.push_back({kDnsName, value});
  }
  return names;
}

Status check_certificate_names(ByteView constraints, const mbedtls_x509_crt& certificate, bool server) {
  std::vector<DerElement> names = constrained_names(certificate, server);
  // An address written as a host name also identifies a server (is_for_address).
  std::vector<Bytes> addresses;
  for (const DerElement& name : names)
    if (name.tag == kDnsName) addresses.push_back(address_bytes(std::string(name.content)));
  for (const Bytes& address : addresses)
    if (!address.empty()) names.push_back({kIpName, address});
  // mbedTLS also compares the server name with URIs, so one without a scheme acts as a host name.
  for (DerElement& name : names)
    if (same_name_type(name.tag, kUriName) && name.content.find(':') == ByteView::npos) name.tag = kDnsName;
  return check_names(constraints, names);
}

Error violation_by(const DerElement& name) {
  const bool printable = name.tag != kIpName && is_printable_word(name.content);
  return error(Code::Unauthenticated, "the name constraints of a CA in its chain do not allow {}",
               printable ? fmt::format("'{:.255}'", name.content) : "one of its names or addresses");
}

}  // namespace

Status check_names(ByteView constraints, std::span<const DerElement> names) {
  auto lists = take_der(constraints, kDerSequence);
  if (!lists || !constraints.empty()) return malformed_constraints();
  MESH_TRY(permitted, take_subtrees(*lists, kPermittedSubtrees));
  MESH_TRY(excluded, take_subtrees(*lists, kExcludedSubtrees));
  if (!lists->empty()) return malformed_constraints();
  if ((permitted.size() + excluded.size()) * names.size() > kNameComparisonsMax)
    return error(Code::Unauthenticated, "its name constraints need more than {} comparisons",
                 kNameComparisonsMax);
  for (const DerElement& name : names) {
    const auto applies = [&name](const DerElement& base) { return same_name_type(name.tag, base.tag); };
    const auto permits = [&name](const DerElement& base) {
      return overlap_of(name, base) == Overlap::Complete;
    };
    const auto excludes = [&name](const DerElement& base) { return overlap_of(name, base) != Overlap::None; };
    if (std::ranges::any_of(excluded, excludes)) return violation_by(name);
    if (std::ranges::any_of(permitted, applies) && std::ranges::none_of(permitted, permits))
      return violation_by(name);
  }
  return {};
}

Status check_name_constraints(std::span<const mbedtls_x509_crt* const> chain, bool leaf_is_server) {
  std::vector<ByteView> inherited;
  for (const mbedtls_x509_crt* certificate : chain) {
    const bool leaf = certificate == chain.back();
    const bool self_issued = der_view(certificate->subject_raw) == der_view(certificate->issuer_raw);
    for (const ByteView constraints : inherited)
      if (leaf || !self_issued)
        MESH_TRY_STATUS(check_certificate_names(constraints, *certificate, leaf && leaf_is_server));
    std::ranges::copy(constraints_of(*certificate), std::back_inserter(inherited));
  }
  return {};
}

}  // namespace mesh::net
