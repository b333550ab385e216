#include "model/identity/revocation.h"

#include "model/names.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(Revocation, MESH_REVOCATION_FIELDS)
MESH_MESSAGE_TABLE(CertificatesRequest, MESH_CERTIFICATES_REQUEST_FIELDS)
MESH_MESSAGE_TABLE(ListedCertificate, MESH_LISTED_CERTIFICATE_FIELDS)
MESH_MESSAGE_TABLE(CertificatesResponse, MESH_CERTIFICATES_RESPONSE_FIELDS)

Result<std::string> parse_serial(std::string_view text) {
  constexpr std::size_t kDigitsMax = 40;  // 20 octets: RFC 5280, section 4.1.2.2
  std::string digits = fold_name(text);
  std::erase(digits, ':');
  digits.erase(0, digits.find_first_not_of('0'));
  const bool hexadecimal = digits.find_first_not_of("0123456789abcdef") == std::string::npos;
  if (hexadecimal && !digits.empty() && digits.size() <= kDigitsMax) return digits;
  return error(
      Code::Invalid,
      "\"{}\" is not a valid serial number; use the hexadecimal value from 'meshctl certificates list'",
      text.substr(0, 2 * kDigitsMax));
}

}  // namespace mesh::model
