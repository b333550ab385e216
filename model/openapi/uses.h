// Which routes use which openapi entries, and the responses of /v1/mesh/apis. Pure; any thread.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "model/catalog/catalog.h"
#include "model/openapi/entry.h"

namespace mesh::model {

#define MESH_API_ROUTE_FIELDS(F)                                                    \
  F(1, std::string, kind, "Kind", "http-route, service-router or service-defaults") \
  F(2, std::string, name, "Name", "")                                               \
  F(3, ContractMode, mode, "Mode", "")                                              \
  F(4, ListOf<std::string>, gateways, "Gateways", "")                               \
  F(5, ListOf<std::string>, hostnames, "Hostnames", "")
struct ApiRoute {
  MESH_MESSAGE(ApiRoute, MESH_API_ROUTE_FIELDS)
};

#define MESH_API_OPERATION_FIELDS(F)                                      \
  F(1, std::string, name, "Name", "its operationId, or METHOD /template") \
  F(2, std::string, method, "Method", "")                                 \
  F(3, std::string, path, "Path", "")
struct ApiOperation {
  MESH_MESSAGE(ApiOperation, MESH_API_OPERATION_FIELDS)
};

#define MESH_API_SUMMARY_FIELDS(F)                           \
  F(1, std::string, name, "Name", "")                        \
  F(2, std::string, title, "Title", "")                      \
  F(3, std::string, version, "Version", "")                  \
  F(4, ListOf<std::string>, base_paths, "BasePaths", "")     \
  F(5, std::uint32_t, operation_count, "OperationCount", "") \
  F(6, ListOf<ApiRoute>, routes, "Routes", "")               \
  F(7, ListOf<ApiOperation>, operations, "Operations", "not in lists", kOmitEmpty)
struct ApiSummary {
  MESH_MESSAGE(ApiSummary, MESH_API_SUMMARY_FIELDS)
};

// The OpenAPI filters of a service-router, http-route or service-defaults. They point into the entry.
[[nodiscard]] std::vector<const RouteContract*> contracts_used_by(const ConfigEntry& entry);

struct ContractUse {
  const ConfigEntry* route;
  const RouteContract* filter;
};
[[nodiscard]] std::vector<ContractUse> contract_uses(const Catalog& catalog);

// Without operations. `uses` may include those of other entries. REQUIRES an openapi entry.
[[nodiscard]] ApiSummary api_summary(const ConfigEntry& entry, const std::vector<ContractUse>& uses);

// Invalid: the entry names an openapi entry that does not exist.
[[nodiscard]] Status check_contracts_exist(const Catalog& catalog, const ConfigEntry& entry);
// Conflict: it is an openapi entry that a route uses.
[[nodiscard]] Status check_contract_unused(const Catalog& catalog, const ConfigEntry& entry);

}  // namespace mesh::model
