// Plans a policy change and predicts its effects, using the same code as meshctl. Pure; any thread.
#pragma once

#include "model/acl/rights.h"
#include "model/plan/intention_requests.h"
#include "model/plan/suggestion.h"
#include "model/telemetry/flow.h"

namespace mesh::agent {

inline constexpr std::size_t kPreviewEntriesMax = 64;
inline constexpr std::size_t kPreviewIntentionsMax = 1024;

#define MESH_PREVIEW_REQUEST_FIELDS(F)                                             \
  F(1, std::string, text, "Text", "a file for meshctl apply")                      \
  F(2, ListOf<model::Intention>, intentions, "Intentions", "")                     \
  F(3, ListOf<model::Intention>, delete_intentions, "DeleteIntentions", "")        \
  F(4, std::optional<model::IntentionAction>, default_action, "DefaultAction", "") \
  F(5, std::string, prune, "Prune", "a destination whose other intentions are deleted")
struct PreviewRequest {
  MESH_MESSAGE(PreviewRequest, MESH_PREVIEW_REQUEST_FIELDS)
};

#define MESH_PREVIEW_ERROR_FIELDS(F)             \
  F(1, std::int32_t, line, "Line", "0: unknown") \
  F(2, std::int32_t, column, "Column", "")       \
  F(3, std::string, message, "Message", "")
struct PreviewError {
  MESH_MESSAGE(PreviewError, MESH_PREVIEW_ERROR_FIELDS)
};

#define MESH_PREVIEW_CHANGE_FIELDS(F)                                      \
  F(1, std::string, kind, "Kind", "")                                      \
  F(2, std::string, name, "Name", "")                                      \
  F(3, std::string, change, "Change", "")                                  \
  F(4, std::uint64_t, modify_index, "ModifyIndex", "of the stored object") \
  F(5, ListOf<std::string>, lines, "Lines", "")                            \
  F(6, ListOf<std::string>, effects, "Effects", "")                        \
  F(7, std::string, denied, "Denied", "why the caller cannot write it")    \
  F(8, std::string, method, "Method", "of the request that writes it")     \
  F(9, std::string, path, "Path", "")                                      \
  F(10, std::string, body, "Body", "")
struct PreviewChange {
  MESH_MESSAGE(PreviewChange, MESH_PREVIEW_CHANGE_FIELDS)
};

#define MESH_PREVIEW_FLOW_FIELDS(F)       \
  F(1, std::string, result, "Result", "") \
  F(2, model::Flow, flow, "Flow", "")
struct PreviewFlow {
  MESH_MESSAGE(PreviewFlow, MESH_PREVIEW_FLOW_FIELDS)
};

#define MESH_PREVIEW_RESPONSE_FIELDS(F)                                                                     \
  F(1, ListOf<PreviewError>, errors, "Errors", "")                                                          \
  F(2, ListOf<PreviewChange>, changes, "Changes", "in write order")                                         \
  F(3, ListOf<PreviewFlow>, flows, "Flows", "")                                                             \
  F(4, std::uint64_t, flows_tested, "FlowsTested", "")                                                      \
  F(5, std::string, flows_error, "FlowsError", "")                                                          \
  F(6, ListOf<std::string>, warnings, "Warnings", "")                                                       \
  F(7, std::optional<model::RecordCoverage>, coverage, "Coverage", "absent with FlowsError", kOmitEmpty)    \
  F(8, ListOf<model::DirectFlow>, direct, "Direct", "to the destinations that the change concerns")         \
  F(9, ListOf<model::DirectFlow>, direct_denied, "DirectDenied", "those that the change would or may deny") \
  F(10, ListOf<model::PlannedRequest>, requests, "Requests", "that save the changes; empty: use theirs",    \
    kOmitEmpty)
struct PreviewResponse {
  MESH_MESSAGE(PreviewResponse, MESH_PREVIEW_RESPONSE_FIELDS)
};

#define MESH_SUGGEST_RESPONSE_FIELDS(F)                        \
  F(1, ListOf<model::Intention>, intentions, "Intentions", "") \
  F(2, ListOf<std::string>, notes, "Notes", "")                \
  F(3, std::string, text, "Text", "")                          \
  F(4, model::RecordCoverage, coverage, "Coverage", "")        \
  F(5, ListOf<model::DirectFlow>, direct, "Direct", "")
struct SuggestResponse {
  MESH_MESSAGE(SuggestResponse, MESH_SUGGEST_RESPONSE_FIELDS)
};

struct PolicyContext {
  model::Catalog catalog;
  model::Rights reader;
  model::Rights writer;
  Result<model::FlowsResponse> flows;
};

// Errors: Denied. Validation errors are part of the response.
[[nodiscard]] Result<PreviewResponse> preview_policy(const PreviewRequest& request, PolicyContext context);
// For calls to `service`, or to all services if it is empty. Fails if the flows exceed the response limit.
[[nodiscard]] Result<SuggestResponse> suggest_intentions(std::string_view service,
                                                         model::SuggestionScope scope,
                                                         const PolicyContext& context);

}  // namespace mesh::agent
