#include "base/text/message_decoder.h"

#include <algorithm>

namespace mesh {
namespace {

#define MESH_ERROR_CAUSE_NAME(member, name) name,
constexpr std::string_view kCauseNames[] = {MESH_ERROR_CAUSES(MESH_ERROR_CAUSE_NAME)};

struct KnownMessage {
  ErrorCause cause;
  std::string_view pattern;  // '*' matches any text
  std::optional<Code> code{};
};

// Released programs match these words too, so the messages must keep them. The first match wins.
constexpr KnownMessage kKnownMessages[] = {
    {ErrorCause::MissingPermission, "* lacks permission '*", Code::Denied},
    {ErrorCause::UnknownToken, "ACL not found*", Code::Denied},
    {ErrorCause::TokenGone, "Permission denied: ACL not found*", Code::Denied},
    {ErrorCause::NotLoginToken, "*not created by a login*", Code::Denied},
    {ErrorCause::ServerLeftBehind,
     "*was removed from the cluster*the cluster goes on without it: 'meshctl leave --force' there, then join "
     "again",
     Code::Denied},
    {ErrorCause::NodeRemoved, "*was removed from the cluster*", Code::Denied},
    {ErrorCause::UndecodableRequest, "a bad request*"},
    {ErrorCause::UndecodableRequest, "a command of level*"},
    {ErrorCause::UndecodableRequest, "*has a key that is too long"},
    {ErrorCause::InvalidDuration, "* is not a duration*", Code::Invalid},
    {ErrorCause::MissingSession, "invalid session \"\""},
    {ErrorCause::NoAtomicWrite, "one write can change at most *", Code::Unsupported},
    {ErrorCause::GossipKeyPending, "this would disconnect live hosts*"},
    {ErrorCause::PeerUnreachable, "*cannot connect to peer*"},
    // The local gateway quotes the remote gateway's rejection in parentheses.
    {ErrorCause::UnknownPeering, "*(mesh gateway *does not know this peering*"},
    {ErrorCause::UntrustedIssuer, "*its issuer is not trusted*"},
    {ErrorCause::CertificateExpired, "*in the chain has expired*"},
    {ErrorCause::CertificateNotYetValid, "*in the chain is not valid yet*"},
    {ErrorCause::CertificateNotYetValid, "*it is not valid yet*"},
    {ErrorCause::OwnCaRejected, "*our certificate: unknown CA*"},
    {ErrorCause::NoInstances, "has no instances*"},
    {ErrorCause::NoSourceCertificate, "not probed: this host has no certificate*"},
    {ErrorCause::DescriptorLimit, "not checked*Too many open files"},
    {ErrorCause::TaskLimit, "while starting '*': Resource temporarily unavailable"},
    // Without the first letter, which libuv writes in lower case.
    {ErrorCause::ResourceShortage, "*oo many open files*"},
    {ErrorCause::ResourceShortage, "*annot allocate memory*"},
    {ErrorCause::ResourceShortage, "*o buffer space available*"},
    {ErrorCause::ResourceShortage, "*cannot start thread*"},
};

bool fits_message_pattern(std::string_view text, std::string_view pattern) {
  std::size_t star = pattern.find('*');
  if (star == std::string_view::npos) return text == pattern;
  if (!text.starts_with(pattern.substr(0, star))) return false;
  for (; star != std::string_view::npos; star = pattern.find('*')) {
    const std::size_t found = text.find(pattern.substr(0, star));
    if (found == std::string_view::npos) return false;
    text.remove_prefix(found + star);
    pattern.remove_prefix(star + 1);
  }
  return text.ends_with(pattern);
}

}  // namespace

std::string_view cause_name(ErrorCause cause) { return kCauseNames[static_cast<std::size_t>(cause)]; }

ErrorCause received_cause(std::optional<std::string_view> name, Code code, std::string_view message) {
  if (name) {
    const auto* found = std::ranges::find(kCauseNames, *name);
    return found == std::end(kCauseNames) ? ErrorCause::None : static_cast<ErrorCause>(found - kCauseNames);
  }
  for (const KnownMessage& known : kKnownMessages)
    if (known.code.value_or(code) == code && fits_message_pattern(message, known.pattern)) return known.cause;
  return ErrorCause::None;
}

bool message_reports(std::string_view message, ErrorCause cause) {
  return std::ranges::any_of(kKnownMessages, [&](const KnownMessage& known) {
    return known.cause == cause && fits_message_pattern(message, known.pattern);
  });
}

}  // namespace mesh
