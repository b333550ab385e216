// The certificate with which a forwarding host calls as a person. Pure; any thread.
//
//   spiffe://<trust domain>/person/dc/<dc>/id/<Principal::id>
//
// SpiffeId rejects this form on purpose. Only the mesh port accepts a person, so servers, direct ports, peers
// and released agents refuse the certificate.
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "base/schema/message.h"
#include "base/time.h"
#include "model/identity/spiffe.h"

namespace mesh::model {

// PersonSignRequest -> PersonSignResponse. Errors: Denied, with the remedy; Invalid; Overloaded;
// Precondition.
inline constexpr std::string_view kPersonSignPath = "/mesh.Server/PersonSign";
// Destinations check that the person is still signed in, so this does not bound a person's access.
inline constexpr Duration kPersonCertificateLife = hours(24);

#define MESH_PERSON_SIGN_REQUEST_FIELDS(F)                                       \
  F(1, std::string, secret, "Secret", "of the person's token", kBytes | kHidden) \
  F(2, Bytes, csr, "CSR", "PKCS #10, DER", kBytes)
struct PersonSignRequest {
  MESH_MESSAGE(PersonSignRequest, MESH_PERSON_SIGN_REQUEST_FIELDS)
};

#define MESH_PERSON_SIGN_RESPONSE_FIELDS(F)                       \
  F(1, std::string, certificate, "Certificate", "the chain, PEM") \
  F(2, std::string, root_id, "RootID", "of the root that signed it")
struct PersonSignResponse {
  MESH_MESSAGE(PersonSignResponse, MESH_PERSON_SIGN_RESPONSE_FIELDS)
};

[[nodiscard]] std::string person_uri(std::string_view id, const ClusterName& cluster);
// The Principal::id in a certificate with these URIs. Empty unless it is a person's, of this cluster.
[[nodiscard]] std::string person_in(std::span<const std::string> uris, const ClusterName& cluster);

}  // namespace mesh::model
