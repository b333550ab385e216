// Who may call whom: the intentions of the catalog, compiled, and the one function that decides. Pure: the data plane, the
// HTTP API (intention check) and `meshctl explain` call the same code, so they cannot disagree.
//
// A source is a service name, or "node/NAME" for a process that is no service. Precedence is Consul's: the rule that names
// source and destination, then "*" to the destination, then the source to "*", then "*" to "*"; the first that exists
// decides. "*" as a source means services only: for nodes, "node/*" takes its place. Names are compared without ASCII case.
//
// Of an intention with HTTP permissions the first that matches a request decides, and the default where none does (as Consul has
// it). Where the connection is opaque TCP it denies: what it permits cannot be seen there.
//
// If a permission tests the path, every reading of the path that the application gets must be allowed (model/routing/path_readings.h).
//
// Where an intention or permission asks for a token (`JWT`), it allows requests with such a one only; opaque connections have none. The
// token is no part of what a permission matches: the first that matches denies who has none, whatever stands behind it.
//
// An audit is a denial that lets through. "*" -> "*" as an audit stands for the default: it takes the nodes in, too, whom the
// default would deny, unless a denial of "*" is nearer. A grant (model/policy/grant.h) is asked before all intentions.
//
// A peer's caller ("peer/west/web") reaches only exported services. Rules that name the peer or one of its
// sameness groups decide first. If none matches, a sibling's service is treated like the local service of
// that name, and any other caller is denied.
//
// A person (model/policy/principal.h) is denied unless a rule names them, one of their groups or "person/*", in that
// order. Neither "*" nor the default action applies. Whether they are signed in is not decided here (signed_in.h).
//
// Immutable once built; any thread. Cost of a decision: at most four look-ups in a tree of the rules, and as many for
// grants and for the rules of sameness groups while there are any.
#pragma once

#include <cstddef>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/persistent_map.h"
#include "base/text/json.h"
#include "base/result.h"
#include "base/time.h"
#include "model/catalog/row_table.h"
#include "model/peering/exports.h"
#include "model/policy/grant.h"
#include "model/routing/http_match.h"
#include "model/policy/intention.h"
#include "model/policy/principal.h"
#include "model/reason_code.h"

namespace mesh::model {

class Catalog;

inline constexpr std::string_view kNodeSourcePrefix = "node/";
[[nodiscard]] std::string node_source(std::string_view node_name);
[[nodiscard]] bool is_node_source(std::string_view source);
// False for a node, a person or a group, in this cluster or in a peer.
[[nodiscard]] bool is_service_source(std::string_view source);
// The wildcard that matches this source: "*", "node/*", "person/*", "peer/west/*" or "peer/west/node/*".
[[nodiscard]] std::string wildcard_for(std::string_view source);

// What the tokens of one request prove.
class TokenFacts {
 public:
  virtual ~TokenFacts() = default;
  // The claims of the token that this jwt-provider has signed; borrowed until the request is decided. Errors NotFound: the request has no
  // token for it; Unauthenticated: it has, and this is no good, with the reason for whoever sent it; Unavailable: nobody can tell.
  [[nodiscard]] virtual Result<const JsonValue*> claims(std::string_view provider) = 0;
};

// Why the tokens of a request do not suffice.
struct TokenFault {
  ReasonCode reason = ReasonCode::TokenRequired;  // or NoTokenKeys, ClaimsNotAllowed
  bool given = false;  // there was a token
  std::string text{};
};
// tokens: null if nobody can look at them. Nothing: they do suffice.
[[nodiscard]] std::optional<TokenFault> token_fault(const JwtRequirement& requirement, TokenFacts* tokens);

struct Decision {
  bool allowed = false;
  ReasonCode reason = ReasonCode::DeniedByDefault;  // Connected if allowed; of an audit: why it would be denied
  std::string rule;  // id of the intention or grant that decided, with #N its Nth permission; empty: the default did
  bool granted = false;     // a grant did
  bool by_request = false;  // an intention with permissions or tokens did, which looks at each request
  std::optional<TokenFault> token{};  // of a denial for want of one
  // Normalize: allowed only if the normal path is forwarded. Ambiguous: denied because of another reading of the path.
  enum class Path : std::uint8_t { AsSent, Normalize, Ambiguous } path = Path::AsSent;

  [[nodiscard]] bool audited() const { return allowed && reason != ReasonCode::Connected; }
};

class IntentionRules {
 public:
  // No rules, default deny.
  IntentionRules() = default;
  // `grants` are the active grants. `sites` supplies peerings, exports, sameness groups and people, and may be null.
  IntentionRules(const std::vector<const Intention*>& intentions, IntentionAction default_action,
                 const std::vector<const Grant*>& grants = {}, const Catalog* sites = nullptr);

  // The same as rules_at(catalog, now), but compiles only what changed. REQUIRES that these are the rules of `older`.
  [[nodiscard]] IntentionRules updated(const Catalog& catalog, const Catalog& older, WallTime now) const;

  // For a whole connection, or for one request on it. source and destination: a name, not "*".
  [[nodiscard]] Decision decide(std::string_view source, std::string_view destination, const HttpFacts* request = nullptr) const;

  // False if decide() for a request could have to compile a regular expression.
  [[nodiscard]] bool is_compiled_for(std::string_view source, std::string_view destination) const;

  // Whether a connection, or at least some request, from this local source can be allowed.
  [[nodiscard]] bool allows_any(std::string_view source, std::string_view destination) const;

  // False if the source belongs to a peer that is not trusted, or to which the destination is not exported.
  [[nodiscard]] bool exports_to(std::string_view source, std::string_view destination) const;

  [[nodiscard]] std::size_t size() const { return rules_.size() + group_rules_.size(); }
  // From then on, by the servers' clock, a grant is over and other rules hold.
  [[nodiscard]] WallTime until() const { return until_; }

 private:
  struct CompiledPermission {
    IntentionAction action = IntentionAction::Deny;
    std::optional<JwtRequirement> jwt{};
    std::optional<HttpMatcher> match{};  // none: it does not compile, which servers refuse; it allows nothing and denies all
  };
  struct Rule {
    std::string id;
    IntentionAction action = IntentionAction::Allow;  // Audit, too
    std::vector<CompiledPermission> permissions{};
    std::optional<JwtRequirement> jwt{};
    bool by_path = false;
  };
  using SharedRule = std::shared_ptr<const Rule>;  // the members of a sameness group share one
  using Table = PersistentMap<std::string, SharedRule>;  // by folded destination, NUL, folded source
  using Exports = std::map<std::string, ExportPolicy, NameLess>;  // by peer
  [[nodiscard]] const Rule* find_rule(const std::string& key) const;
  [[nodiscard]] static const Rule* find_pair(const Table& table, std::string_view source, std::string_view destination);
  [[nodiscard]] const Rule* match_rule(std::string_view source, std::string_view destination) const;
  [[nodiscard]] const Rule* match_grant(std::string_view source, std::string_view destination) const;
  [[nodiscard]] const ExportPolicy* exports_for(std::string_view peer) const;
  [[nodiscard]] const Rule* audit_of_nodes(std::string_view destination) const;
  [[nodiscard]] static SharedRule compile(const Intention& intention);
  [[nodiscard]] static Decision by_rule(const Rule& rule, const HttpFacts* request, IntentionAction fallback);
  [[nodiscard]] static Decision by_permissions(const Rule& rule, const HttpFacts& request, IntentionAction fallback);
  [[nodiscard]] static std::optional<Decision> deny_reading(const Rule& rule, HttpFacts request, std::string_view path, IntentionAction fallback);
  [[nodiscard]] Decision decide_remote(std::string_view source, std::string_view destination,
                                       const HttpFacts* request) const;
  // For each step of the precedence, the sources that name the person there.
  [[nodiscard]] std::vector<std::vector<std::string_view>> sources_for_person(std::string_view source) const;
  // The rules of `table` at the first step that has any.
  [[nodiscard]] std::vector<const Rule*> match_person(const Table& table, std::string_view source, std::string_view destination) const;
  [[nodiscard]] Decision decide_person(std::string_view source, std::string_view destination, const HttpFacts* request) const;
  void add_rules(const std::vector<const Intention*>& intentions);
  void add_group_rules(const Catalog& sites, std::vector<const Intention*> intentions);
  void set_grants(const std::vector<const Grant*>& grants);
  void set_exports(const Catalog& sites);
  void update_intentions(const Catalog& catalog, const Catalog& older);
  void update_group_rules(const Catalog& catalog, const std::string& destination);

  Table rules_;
  Table group_rules_;  // one for each member of the intention's sameness group
  PersistentMap<std::string, bool> group_destinations_;  // folded; of the intentions that name a group
  Table grants_;
  RowTable<Principal> principals_;
  std::shared_ptr<const Exports> exports_;  // may be null
  IntentionAction default_action_ = IntentionAction::Deny;
  WallTime until_ = WallTime::max();
};

// Those of the catalog at this time by the servers' clock.
[[nodiscard]] IntentionRules rules_at(const Catalog& catalog, WallTime now);
// Only those that can decide a call to this destination.
[[nodiscard]] IntentionRules rules_for(const Catalog& catalog, std::string_view destination, WallTime now);

}  // namespace mesh::model
