#include "model/acme/entry.h"

#include <algorithm>

#include "base/ascii.h"
#include "base/hash.h"
#include "base/schema/message_access.h"
#include "model/acme/hosts.h"
#include "model/faults.h"
#include "model/routing/config_entry.h"

namespace mesh::model {

MESH_ENUM_TABLE(AcmeChallengeType, MESH_ACME_CHALLENGE_VALUES)
MESH_MESSAGE_TABLE(AcmeExternalAccount, MESH_ACME_EXTERNAL_ACCOUNT_FIELDS)
MESH_MESSAGE_TABLE(AcmeIssuer, MESH_ACME_ISSUER_FIELDS)
MESH_MESSAGE_TABLE(AcmeOrder, MESH_ACME_ORDER_FIELDS)
MESH_MESSAGE_TABLE(AcmeIssued, MESH_ACME_ISSUED_FIELDS)
MESH_MESSAGE_TABLE(AcmeState, MESH_ACME_STATE_FIELDS)

namespace {

constexpr std::size_t kAcmeHostBytesMax = 250;  // its key is cached in a file of that name

bool is_acme_word(std::string_view text, std::size_t bytes_max) {
  return text.size() <= bytes_max && is_printable_word(text);
}

void acme_issuer_faults(const std::string& at, const AcmeIssuer& issuer, Faults& faults) {
  if (!is_acme_word(issuer.directory, kAcmeUrlBytesMax) || !issuer.directory.starts_with("https://"))
    faults.add(
        "{}.Directory \"{}\" is not an https URL; use one such as "
        "https://acme-v02.api.letsencrypt.org/directory",
        at, issuer.directory.substr(0, 64));
  const bool is_address = is_acme_word(issuer.email, kAcmeTextBytesMax) &&
                          std::ranges::count(issuer.email, '@') == 1 &&
                          issuer.email.find_first_of(",?:") == std::string::npos;
  if (!issuer.email.empty() && !is_address)
    faults.add("{}.Email \"{}\" is not a valid address; write one such as ops@example.com", at,
               issuer.email.substr(0, 64));
  if (issuer.ca_certificates.find("PRIVATE KEY") != std::string::npos)
    faults.add("{}.CACertificates contains a private key, which readers could see; remove it", at);
  if (!issuer.external_account) return;
  if (!is_acme_word(issuer.external_account->key_id, kAcmeTextBytesMax))
    faults.add("{}.ExternalAccount.KeyID is missing or invalid; copy it from the CA", at);
  if (issuer.external_account->hmac_key.size() > kAcmeTextBytesMax)
    faults.add("{}.ExternalAccount.HMACKey exceeds {} bytes", at, kAcmeTextBytesMax);
}

void acme_host_faults(const std::string& at, const ConfigEntry& gateway, const GatewayListener& listener,
                      Faults& faults) {
  const std::string& host = listener.hostname;
  const AcmeChallengeType challenge = listener.tls.acme->challenge;
  if (host.empty() || is_ip(host) || host.size() > kAcmeHostBytesMax)
    faults.add(
        "{} requires a Hostname of at most {} bytes that is not an IP address, such as api.example.com", at,
        kAcmeHostBytesMax);
  else if (host.starts_with('*') && challenge != AcmeChallengeType::Auto &&
           challenge != AcmeChallengeType::Dns)
    faults.add("{}.Challenge {} cannot validate the wildcard {}; use dns-01", at, enum_text(challenge), host);
  else if (challenge == AcmeChallengeType::Http && !has_plain_listener(gateway, host))
    faults.add("{}.Challenge http-01 requires a listener without TLS for {}; add one on port 80", at, host);
  for (const GatewayListener& other : gateway.listeners) {
    if (&other == &listener) break;
    if (other.tls.acme && same_name(other.hostname, host) && other.tls.acme != listener.tls.acme)
      return faults.add(
          "{} differs from that of listener {}; they share the certificate for {}, so use the same settings",
          at, other.name, host);
  }
}

}  // namespace

void acme_certificate_faults(const ConfigEntry&, Faults& faults) { faults.add("{}", kAcmeEntryIsManaged); }

void acme_listener_faults(const std::string& at, const ConfigEntry& gateway, const GatewayListener& listener,
                          Faults& faults) {
  if (!listener.tls.acme) return;
  const std::string field = at + ".TLS.ACME";
  if (gateway.kind != ConfigKind::ApiGateway) return faults.add("{} is valid only in an api-gateway", field);
  acme_issuer_faults(field, *listener.tls.acme, faults);
  acme_host_faults(field, gateway, listener, faults);
}

std::string hmac_key_checksum(std::string_view key) { return fmt::format("{:06x}", xxh3_64(key) >> 40); }

const AcmeExternalAccount* find_external_account(const ConfigEntry* gateway, const AcmeIssuer& issuer) {
  if (gateway == nullptr || !issuer.external_account) return nullptr;
  for (const GatewayListener& listener : gateway->listeners) {
    const std::optional<AcmeIssuer>& other = listener.tls.acme;
    if (other && other->directory == issuer.directory && other->external_account &&
        other->external_account->key_id == issuer.external_account->key_id)
      return &*other->external_account;
  }
  return nullptr;
}

bool has_external_account(const ConfigEntry& entry) {
  return std::ranges::any_of(entry.listeners, [](const GatewayListener& listener) {
    return listener.tls.acme && listener.tls.acme->external_account;
  });
}

ConfigEntry without_hmac_keys(ConfigEntry entry, const ConfigEntry* stored) {
  for (GatewayListener& listener : entry.listeners) {
    if (!listener.tls.acme || !listener.tls.acme->external_account) continue;
    AcmeExternalAccount& account = *listener.tls.acme->external_account;
    if (!account.hmac_key.empty())
      account.checksum = hmac_key_checksum(account.hmac_key);
    else if (const AcmeExternalAccount* known = find_external_account(stored, *listener.tls.acme))
      account.checksum = known->checksum;
    account.hmac_key.clear();
    account.sealed_key.clear();
  }
  return entry;
}

}  // namespace mesh::model
