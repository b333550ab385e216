// A listener's ACME settings, and the entry in which the leader keeps its certificate. Plain values; any
// thread.
#pragma once

#include <optional>
#include <string>

#include "base/schema/message.h"

namespace mesh::model {

class Faults;
struct ConfigEntry;
struct GatewayListener;

inline constexpr std::size_t kAcmeUrlBytesMax = 2048;
inline constexpr std::size_t kAcmeTextBytesMax = 1024;  // an address, a key, a token or an error
inline constexpr std::string_view kAcmeEntryIsManaged =
    "the servers manage acme-certificate entries; see 'meshctl https list'";

#define MESH_ACME_CHALLENGE_VALUES(E) \
  E(0, Auto, "") E(1, Http, "http-01") E(2, TlsAlpn, "tls-alpn-01") E(3, Dns, "dns-01")
MESH_ENUM(AcmeChallengeType, std::uint8_t, MESH_ACME_CHALLENGE_VALUES)

#define MESH_ACME_EXTERNAL_ACCOUNT_FIELDS(F)                                                           \
  F(1, std::string, key_id, "KeyID", "", 0, kSince<4>)                                                 \
  F(2, std::string, hmac_key, "HMACKey", "base64url; never returned", kOmitEmpty, kSince<4>)           \
  F(3, std::string, checksum, "Checksum", "lets a plan detect another HMACKey", kOmitEmpty, kSince<4>) \
  F(4, Bytes, sealed_key, "SealedKey", "the encrypted HMACKey", kBytes | kHidden, kSince<4>)
struct AcmeExternalAccount {
  MESH_VERSIONED_MESSAGE(AcmeExternalAccount, MESH_ACME_EXTERNAL_ACCOUNT_FIELDS)
};

#define MESH_ACME_ISSUER_FIELDS(F)                                                                          \
  F(1, std::string, directory, "Directory", "URL", kShorthand, kSince<4>)                                   \
  F(2, std::string, email, "Email", "the account's contact", kOmitEmpty, kSince<4>)                         \
  F(3, std::string, ca_certificates, "CACertificates", "PEM; verify the directory", kOmitEmpty | kSecurity, \
    kSince<4>)                                                                                              \
  F(4, AcmeChallengeType, challenge, "Challenge", "empty: automatic", kOmitEmpty, kSince<4>)                \
  F(5, std::optional<AcmeExternalAccount>, external_account, "ExternalAccount", "", kOmitEmpty, kSince<4>)
struct AcmeIssuer {
  MESH_VERSIONED_MESSAGE(AcmeIssuer, MESH_ACME_ISSUER_FIELDS)
};

// What the next leader needs to resume an order, and what gateways need to answer its challenge.
#define MESH_ACME_ORDER_FIELDS(F)                                                            \
  F(1, std::string, url, "URL", "", 0, kSince<4>)                                            \
  F(2, AcmeChallengeType, challenge, "Challenge", "Auto until one is chosen", 0, kSince<4>)  \
  F(3, std::string, key_authorization, "KeyAuthorization", "TOKEN.THUMBPRINT", 0, kSince<4>) \
  F(4, Bytes, sealed_key, "SealedKey", "of the future certificate", kBytes | kHidden, kSince<4>)
struct AcmeOrder {
  MESH_VERSIONED_MESSAGE(AcmeOrder, MESH_ACME_ORDER_FIELDS)
};

#define MESH_ACME_ISSUED_FIELDS(F)                                                          \
  F(1, std::string, directory, "Directory", "", 0, kSince<4>)                               \
  F(2, std::string, id, "ID", "as in RFC 9773; empty if it cannot be formed", 0, kSince<4>) \
  F(3, WallTime, obtained_at, "ObtainedAt", "", 0, kSince<4>)                               \
  F(4, WallTime, not_after, "NotAfter", "", 0, kSince<4>)                                   \
  F(5, WallTime, renew_at, "RenewAt", "", 0, kSince<4>)
struct AcmeIssued {
  MESH_VERSIONED_MESSAGE(AcmeIssued, MESH_ACME_ISSUED_FIELDS)
};

#define MESH_ACME_STATE_FIELDS(F)                                                                          \
  F(1, std::optional<AcmeIssued>, issued, "Issued", "describes the entry's Certificate", 0, kSince<4>)     \
  F(2, std::uint64_t, settings, "Settings", "hash of the settings that the rest applies to", 0, kSince<4>) \
  F(3, std::optional<AcmeOrder>, order, "Order", "in progress", 0, kSince<4>)                              \
  F(4, std::uint32_t, failures, "Failures", "consecutive", 0, kSince<4>)                                   \
  F(5, std::string, error, "Error", "why the last attempt failed or none can start", 0, kSince<4>)         \
  F(6, WallTime, retry_at, "RetryAt", "after a failure", 0, kSince<4>)
struct AcmeState {
  MESH_VERSIONED_MESSAGE(AcmeState, MESH_ACME_STATE_FIELDS)
};

// Rejects every write by a user.
void acme_certificate_faults(const ConfigEntry& entry, Faults& faults);
// `listener` is one of the gateway's listeners, and `at` is its path.
void acme_listener_faults(const std::string& at, const ConfigEntry& gateway, const GatewayListener& listener,
                          Faults& faults);

// 24 bits, which are too few to help in guessing the key.
[[nodiscard]] std::string hmac_key_checksum(std::string_view key);
// The gateway's stored external account with the same directory and key ID. Null if there is none.
[[nodiscard]] const AcmeExternalAccount* find_external_account(const ConfigEntry* gateway,
                                                               const AcmeIssuer& issuer);
[[nodiscard]] bool has_external_account(const ConfigEntry& entry);
// The entry with checksums instead of its HMAC keys. `stored` supplies those of omitted keys, and may be
// null.
[[nodiscard]] ConfigEntry without_hmac_keys(ConfigEntry entry, const ConfigEntry* stored);

}  // namespace mesh::model
