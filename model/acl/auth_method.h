// Auth methods and binding rules: whose JSON Web Tokens are good for a login, and which rights their holders get (docs/reference/acl.md). Parts of an
// AclObject; JSON is Consul's, where they stand beside its fields. Plain values; any thread. What a login makes of them: login.h.
#pragma once

#include <string>

#include "base/schema/message.h"
#include "base/time.h"

namespace mesh::model {

// Exactly one of the first three is set.
#define MESH_JWT_LOGIN_FIELDS(F)                                                                                       \
  F(1, ListOf<std::string>, public_keys, "JWTValidationPubKeys", "PEM", kOmitEmpty)                                    \
  F(2, std::string, jwks_url, "JWKSURL", "of a key set", kOmitEmpty)                                                   \
  F(3, std::string, discovery_url, "OIDCDiscoveryURL", "the issuer, whose /.well-known/openid-configuration names its key set", kOmitEmpty) \
  F(4, std::string, jwks_roots, "JWKSCACert", "PEM; default: those of the leader's host", kOmitEmpty | kConsulSecurity) \
  F(5, std::string, discovery_roots, "OIDCDiscoveryCACert", "likewise", kOmitEmpty | kConsulSecurity)                  \
  F(6, ListOf<std::string>, algorithms, "JWTSupportedAlgs", "default: all that a key is for", kOmitEmpty | kConsulSecurity) \
  F(7, std::string, issuer, "BoundIssuer", "", kOmitEmpty | kConsulSecurity)                                           \
  F(8, ListOf<std::string>, audiences, "BoundAudiences", "a token is for one of them; none: it names none", kOmitEmpty | kConsulSecurity) \
  F(9, MapOf<std::string>, values, "ClaimMappings", "claim, or JSON pointer -> NAME of value.NAME", kOmitEmpty)        \
  F(10, MapOf<std::string>, lists, "ListClaimMappings", "the same of list.NAME", kOmitEmpty)                           \
  F(11, Duration, leeway, "ClockSkewLeeway", "default 1m", kOmitEmpty)                                            \
  F(12, std::string, client_id, "OIDCClientID", "type oidc only, like the fields below", kOmitEmpty)                   \
  F(13, std::string, client_secret, "OIDCClientSecret", "<hidden> in a row; empty: a public client", kOmitEmpty)       \
  F(14, ListOf<std::string>, scopes, "OIDCScopes", "in addition to openid", kOmitEmpty)                                \
  F(15, ListOf<std::string>, acr_values, "OIDCACRValues", "", kOmitEmpty | kConsulSecurity)                            \
  F(16, ListOf<std::string>, redirect_uris, "AllowedRedirectURIs", "", kOmitEmpty)
struct JwtLogin {
  MESH_MESSAGE(JwtLogin, MESH_JWT_LOGIN_FIELDS)
};

#define MESH_AUTH_METHOD_FIELDS(F)                                                                      \
  F(1, std::string, type, "Type", "jwt or oidc")                                                        \
  F(2, std::string, display_name, "DisplayName", "for people", kOmitEmpty)                              \
  F(3, Duration, token_life, "MaxTokenTTL", "of the tokens that it makes; 0: until logout", kOmitEmpty | kConsulSecurity) \
  F(4, std::string, locality, "TokenLocality", "local, or global to reach siblings, too", kOmitEmpty)   \
  F(5, JwtLogin, config, "Config", "")                                                                  \
  F(6, std::string, config_text, "ConfigText", "Config as it was written, if that differs", kHidden) \
  F(7, std::string, sealed_secret, "SealedSecret", "the client secret, encrypted with ca.key", kBytes | kHidden)
struct AuthMethod {
  MESH_MESSAGE(AuthMethod, MESH_AUTH_METHOD_FIELDS)
};

#define MESH_ACL_VARIABLES_FIELDS(F) F(1, std::string, name, "Name", "of the service or node")
struct AclVariables {
  MESH_MESSAGE(AclVariables, MESH_ACL_VARIABLES_FIELDS)
};

#define MESH_BIND_TYPE_VALUES(E) E(0, Service, "service") E(1, Node, "node") E(2, Role, "role") E(3, Policy, "policy") E(4, Templated, "templated-policy")
MESH_ENUM(BindType, std::uint8_t, MESH_BIND_TYPE_VALUES)

#define MESH_BINDING_RULE_FIELDS(F)                                                                                 \
  F(1, std::string, selector, "Selector", "a filter (base/text/filter.h) of value.NAME and list.NAME; empty: everybody", kConsulSecurity) \
  F(2, BindType, type, "BindType", "")                                                                              \
  F(3, std::string, name, "BindName", "of what is given; ${value.NAME} is filled in")                               \
  F(4, AclVariables, variables, "BindVars", "of a templated policy; likewise", kOmitEmpty)
struct BindingRule {
  MESH_MESSAGE(BindingRule, MESH_BINDING_RULE_FIELDS)
};

}  // namespace mesh::model
