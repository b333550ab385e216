#include "model/acl/credentials.h"

#include <algorithm>
#include <array>
#include <functional>

#include "model/acl/permit.h"
#include "model/acl/token_secrets.h"
#include "model/names.h"
#include "model/rpc/command.h"

namespace mesh::model {
namespace {

bool is_one_of_names(std::string_view name, std::initializer_list<std::string_view> names) {
  return std::ranges::find(names, name) != names.end();
}

enum class Secrecy : std::uint8_t { None, Urls, Whole };

// Visits the texts that can hold a credential. It follows the field tables, so it also covers new fields
// that use these types.
struct CredentialWalk {
  using Visit = std::function<void(const FieldRow&, const void* text, Secrecy)>;

  static Secrecy of_value(std::string_view name) {
    return is_credential_name(name) ? Secrecy::Whole : Secrecy::Urls;
  }

  [[nodiscard]] Secrecy secrecy(std::string_view key) const {
    if (table.name == "TextList") return inherited;
    if (table.name == "CheckDefinition" && is_one_of_names(row->name, {"body", "args"}))
      return Secrecy::Whole;
    if (row->shape == FieldShape::Map)
      return is_one_of_names(row->name, {"set", "add", "header", "parameters"}) ? of_value(key)
                                                                                : Secrecy::None;
    if (table.name == "HeaderValue" && row->name == "value")
      return of_value(static_cast<const HeaderValue*>(message)->key);
    if (is_one_of_names(table.name, {"HeaderMatch", "QueryMatch", "ValueMatch"}) && row->name != "name") {
      const FieldRow& name = *std::ranges::find(table.rows, "name", &FieldRow::name);
      return is_credential_name(name.element->text(name.in(message))) ? Secrecy::Whole : Secrecy::None;
    }
    return is_one_of_names(row->name, {"http", "uri", "output"}) ? Secrecy::Urls : Secrecy::None;
  }

  static void on_element(void* context, std::string_view key, const void* element) {
    const auto& walk = *static_cast<const CredentialWalk*>(context);
    const Secrecy found = walk.secrecy(key);
    if (walk.row->kind == FieldKind::Message)
      CredentialWalk{walk.row->element->message(), element, walk.visit, found}.run();
    else if (found != Secrecy::None && !walk.row->element->text(element).empty())
      walk.visit(*walk.row, element, found);
  }

  void run() {
    for (const FieldRow& field : table.rows) {
      if (field.kind != FieldKind::Message && field.kind != FieldKind::Text) continue;
      row = &field;
      field.container == nullptr ? on_element(this, {}, field.in(message))
                                 : field.container->each(field.in(message), this, on_element);
    }
  }

  const MessageTable& table;
  const void* message;
  const Visit& visit;
  Secrecy inherited = Secrecy::None;
  const FieldRow* row = nullptr;
};

std::string masked_url(std::string word) {
  const std::size_t end = word.find_last_not_of(":,.;)'") + 1;  // punctuation of the surrounding text
  if (const std::size_t query = word.find('?', word.find('/')); query != word.npos && query + 1 < end)
    word.replace(query + 1, end - query - 1, kHiddenSecret);
  const std::size_t scheme = word.find("://");
  if (scheme == word.npos) return word;
  const std::size_t host = scheme + 3, at = word.rfind('@', word.find('/', host));
  if (at != word.npos && at > host) word.replace(host, at - host, kHiddenSecret);
  return word;
}

}  // namespace

bool is_credential_name(std::string_view name) {
  // Browsers have no other header for a WebSocket's token than Sec-WebSocket-Protocol.
  constexpr auto kParts =
      std::to_array<std::string_view>({"auth", "cookie", "key", "token", "secret", "passw", "credential",
                                       "session", "signature", "jwt", "assertion", "websocket-protocol"});
  const std::string folded = fold_name(name);
  return std::ranges::any_of(kParts, [&](std::string_view part) { return folded.find(part) != folded.npos; });
}

std::string with_masked_urls(std::string_view text) {
  std::string out;
  while (!text.empty()) {
    const std::string_view word = text.substr(0, std::max<std::size_t>(text.find_first_of(" \t\r\n\""), 1));
    out += masked_url(std::string(word));
    text.remove_prefix(word.size());
  }
  return out;
}

void mask_credentials(const MessageTable& table, void* message) {
  const CredentialWalk::Visit mask = [](const FieldRow& row, const void* element, Secrecy secrecy) {
    const std::string_view text = row.element->text(element);
    const bool whole = secrecy == Secrecy::Whole ||
                       (row.name != "output" && (text.starts_with("Bearer ") || text.starts_with("Basic ")));
    row.element->set_text(const_cast<void*>(element),
                          whole ? std::string(kHiddenSecret) : with_masked_urls(text));
  };
  CredentialWalk{table, message, mask}.run();
}

bool shows_credentials(const Rights& rights, const ConfigEntry& entry) {
  return rights.allows(need_of(entry.kind, entry.name, AclAccess::Write));
}

bool shows_credentials(const Rights& rights, const Intention& rule) {
  return rights.allows(intentions_to(rule.destination, AclAccess::Write));
}

bool shows_credentials(const Rights& rights, const Check& check, std::string_view node) {
  if (!check.service_id.empty()) return rights.allows(to_write(AclResource::Service, check.service_name));
  return rights.allows(
      {AclResource::Node, AclAccess::Write, node, node.empty() ? Need::Of::All : Need::Of::Name});
}

bool may_have_credentials(const Check& check) {
  return check.definition.allocated() || check.output.find('?') != std::string::npos ||
         check.output.find('@') != std::string::npos;
}

Status check_unmasked(const MessageTable& table, const void* message) {
  Status status;
  const CredentialWalk::Visit test = [&status](const FieldRow& row, const void* element, Secrecy) {
    if (row.name == "output" || row.element->text(element).find(kHiddenSecret) == std::string_view::npos)
      return;
    status = error(Code::Invalid,
                   "{}: {} is the mask of a credential; specify the real value, or read it with a token that "
                   "has write access",
                   row.json, kHiddenSecret);
  };
  CredentialWalk{table, message, test}.run();
  return status;
}

Status check_unmasked(const Command& command) {
  const auto of_check = [](const Check& check) {
    return check.definition.allocated() ? check_unmasked(Check::table(), &check) : Status();
  };
  if (const auto* put = command.config_put()) return check_unmasked(ConfigEntry::table(), &put->entry);
  if (const auto* put = command.intention_upsert())
    return check_unmasked(Intention::table(), &put->intention);
  if (const auto* batch = command.intention_batch())
    for (const IntentionUpsertCommand& write : batch->writes)
      MESH_TRY_STATUS(check_unmasked(Intention::table(), &write.intention));
  if (const auto* body = command.registration())
    for (const Check& check : body->checks) MESH_TRY_STATUS(of_check(check));
  if (const auto* body = command.txn())
    for (const TxnOp& op : body->ops)
      if (op.row.check && (op.verb == TxnVerb::Set || op.verb == TxnVerb::Cas))
        MESH_TRY_STATUS(of_check(*op.row.check));
  return {};
}

}  // namespace mesh::model
