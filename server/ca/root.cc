#include "server/ca/root.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "base/bytes.h"
#include "base/text/time_text.h"
#include "model/names.h"
#include "net/crypto/crypto.h"
#include "net/tls/certificate.h"
#include "server/ca/leaf_plan.h"

namespace mesh::server {

namespace {

constexpr WallTime kRootStartMin{seconds(946'684'800)};  // 2000-01-01: the signer accepts no earlier date

// A root cannot be renewed automatically, so it must be valid even if the clock was far ahead at its creation.
// It starts just after its predecessor, because agents order roots by their start.
net::Validity root_validity(WallTime now, const model::CaRoot* before) {
  const WallTime start = before == nullptr ? now - kRootLife : std::min(before->not_before + seconds(1), now - kBackdated);
  return {std::chrono::floor<seconds>(std::max(start, kRootStartMin)), std::chrono::floor<seconds>(now + kRootLife)};
}

Result<NewRoot> with_row(net::Signer::Root root, const std::string& cluster_id) {
  MESH_TRY(chain, net::read_certificates(root.certificate_pem));
  NewRoot out;
  out.key_pem = std::move(root.key_pem);
  out.row.id = to_hex(net::sha256(root.certificate_pem));
  out.row.name = "meshd root";
  out.row.serial = chain.front().serial;
  out.row.key_id = to_hex(chain.front().key_hash);
  out.row.trust_domain = cluster_id;
  out.row.not_before = chain.front().not_before;
  out.row.not_after = chain.front().not_after;
  out.row.certificate = std::move(root.certificate_pem);
  out.row.active = true;
  return out;
}

Status check_given_dates(const net::CertificateInfo& given, WallTime now) {
  if (given.not_before > now + kBackdated)
    return error(Code::Precondition, "the certificate is not valid before {}: wait, or check the clocks", format_time(given.not_before));
  if (given.not_after <= now)
    return error(Code::Precondition, "the certificate expired on {}: have a new one issued", format_time(given.not_after));
  if (given.not_after >= now + kGivenLifeMin) return {};
  return error(Code::Precondition, "the certificate expires on {}, in less than {} days; obtain one with a longer lifetime",
               format_time(given.not_after), kGivenLifeMin / hours(24));
}

// Revocation tells roots apart by their keys; agents and chains tell them apart by their subjects.
Status check_given_is_new(const net::CertificateInfo& given, const model::CaRoot& before) {
  MESH_TRY(known, net::read_certificates(before.certificate + before.earlier));
  for (const net::CertificateInfo& root : known) {
    if (root.key_hash == given.key_hash)
      return error(Code::Precondition, "the mesh has already used this key; generate a new one for each CA with 'meshctl ca request'");
    if (model::same_name(root.subject, given.subject))
      return error(Code::Precondition, "the mesh has already used the subject '{}'; choose another, for example one that includes the date", root.subject);
  }
  return {};
}

}  // namespace

Result<NewRoot> make_root(const std::string& cluster_id, const std::string& trust_domain, WallTime now, const model::CaRoot* before) {
  MESH_TRY(root, net::Signer::make_root({.common_name = "meshd root", .trust_domain = trust_domain, .validity = root_validity(now, before)}));
  return with_row(std::move(root), cluster_id);
}

Result<NewRoot> adopt_root(const net::Signer::Root& given, const model::CaRoot& before, const std::string& trust_domain, WallTime now) {
  MESH_TRY(adopted, net::Signer::adopt(given, trust_domain, root_validity(now, &before)));
  MESH_TRY_STATUS(check_given_dates(adopted.given, now));
  MESH_TRY_STATUS(check_given_is_new(adopted.given, before));
  MESH_TRY(root, with_row({std::move(adopted.certificate_pem), given.key_pem}, before.trust_domain));
  root.row.name = std::string(kIssuedBy) + adopted.given.issuer;
  return root;
}

std::vector<std::string> split_certificates(std::string_view pem) {
  constexpr std::string_view kEnd = "-----END CERTIFICATE-----\n";
  std::vector<std::string> out;
  for (std::size_t end = pem.find(kEnd); end != std::string_view::npos; end = pem.find(kEnd)) {
    out.emplace_back(pem.substr(0, end + kEnd.size()));
    pem.remove_prefix(end + kEnd.size());
  }
  return out;
}

Result<std::string> lineage(const std::string& crossed, const model::CaRoot& before, WallTime now) {
  std::vector<std::string> by_predecessor = split_certificates(before.earlier);
  std::vector<std::string> roots(by_predecessor.begin() + static_cast<std::ptrdiff_t>(by_predecessor.size() / 2), by_predecessor.end());
  by_predecessor.resize(by_predecessor.size() / 2);
  by_predecessor.insert(by_predecessor.begin(), crossed);
  roots.insert(roots.begin(), before.certificate);
  std::string crosses, selves;
  for (std::size_t i = 0; i < std::min({roots.size(), by_predecessor.size(), kEarlierRootsMax}); ++i) {
    MESH_TRY(root, net::read_certificates(roots[i]));
    if (i != 0 && root.front().not_after <= now) break;  // and what is before it hangs on it
    crosses += by_predecessor[i];
    selves += roots[i];
  }
  return crosses + selves;
}

}  // namespace mesh::server
