// Who is signed in as a person at one moment, and which hosts may forward for them. Immutable; any thread.
#pragma once

#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/time.h"
#include "model/policy/principal.h"

namespace mesh::model {

class Catalog;
struct AclObject;

// The person's tokens that are live at `now`, oldest first. Borrowed from the catalog.
[[nodiscard]] std::vector<const AclObject*> live_logins(const Catalog& catalog, const Principal& person,
                                                        WallTime now);
// Whether principals differ in more than their tokens, so that rules may decide otherwise.
[[nodiscard]] bool memberships_changed(const Catalog& catalog, const Catalog& older);

// Null unless the token with this accessor is a person's, and is live at `now`. Linear in the people.
[[nodiscard]] const Principal* person_of_token(const Catalog& catalog, std::string_view accessor,
                                               WallTime now);

class SignedIn {
 public:
  SignedIn() = default;  // nobody
  // `now` is by the servers' clock.
  SignedIn(const Catalog& catalog, WallTime now);

  // The name of the person with this Principal::id. Null unless one of their tokens is live.
  [[nodiscard]] const std::string* name_of(std::string_view id) const;
  // Linear in the people.
  [[nodiscard]] bool has_person(std::string_view name) const;
  [[nodiscard]] bool has_token(std::string_view accessor) const { return tokens_.contains(accessor); }
  [[nodiscard]] bool is_forwarder(std::string_view node_id) const { return forwarders_.contains(node_id); }
  // When the next of these tokens expires.
  [[nodiscard]] WallTime until() const { return until_; }

  friend bool operator==(const SignedIn&, const SignedIn&) = default;

 private:
  std::map<std::string, std::string, std::less<>> names_;
  std::set<std::string, std::less<>> tokens_;
  std::set<std::string, std::less<>> forwarders_;
  WallTime until_ = WallTime::max();
};

}  // namespace mesh::model
