#include "server/ca/certificate_list.h"

#include <algorithm>
#include <tuple>

#include "model/names.h"

namespace mesh::server {

model::CertificatesResponse list_certificates(const State& state, const model::CertificatesRequest& request,
                                              WallTime now) {
  model::CertificatesResponse response;
  const auto add = [&](const auto& row, std::string_view reason) {
    if (!request.service.empty() && !model::same_name(row.service, request.service)) return;
    const model::Member* member = state.member(row.node_id);
    const std::string node = member == nullptr ? row.node_id.text() : member->name;
    if (!request.node.empty() && !model::same_name(node, request.node)) return;
    model::ListedCertificate listed{row.serial,    node,           row.service,
                                    row.not_after, row.revoked_at, std::string(reason)};
    if (!listed.revoked_at && member != nullptr && member->revoked_at) {
      listed.revoked_at = member->revoked_at;
      listed.reason = "the host was removed";
    }
    if (request.revoked_only && !listed.revoked_at) return;
    if (response.certificates.size() < model::kCertificatesListedMax) {
      response.certificates.push_back(std::move(listed));
    } else {
      ++response.omitted;
    }
  };
  const auto& revocations = state.catalog().revocations();
  revocations.each({}, [&](const Bytes&, const model::Revocation& row) { add(row, row.reason); });
  state.leaves().each({}, [&](const Bytes&, const model::Leaf& leaf) {
    if (leaf.not_after > now && revocations.find(leaf.serial) == nullptr) add(leaf, {});
  });
  std::stable_sort(
      response.certificates.begin(), response.certificates.end(), [](const auto& a, const auto& b) {
        return std::tie(a.node, a.service, a.not_after) < std::tie(b.node, b.service, b.not_after);
      });
  return response;
}

}  // namespace mesh::server
