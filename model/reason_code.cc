#include "model/reason_code.h"

#include <array>

namespace mesh::model {

MESH_ENUM_TABLE(ReasonCode, MESH_REASON_CODE_VALUES)

ReasonCode reason_code_of(std::uint32_t number) {
  return enum_text(enum_table(ReasonCode{}), number).empty() ? ReasonCode::Internal : static_cast<ReasonCode>(number);
}

namespace {

struct ReasonColumns {
  int status = 503;
  ReasonTrait traits = ReasonTrait::None;
};

constexpr auto kReasonColumns = [] {
  using enum ReasonTrait;
  std::array<ReasonColumns, 256> rows{};
#define MESH_REASON_COLUMNS(number, name, text, status, traits) rows[number] = {status, traits};
  MESH_REASON_CODE_VALUES(MESH_REASON_COLUMNS)
#undef MESH_REASON_COLUMNS
  return rows;
}();

}  // namespace

bool has_trait(ReasonCode reason, ReasonTrait traits) {
  const ReasonTrait own = kReasonColumns[static_cast<std::uint8_t>(reason)].traits;
  return (static_cast<std::uint32_t>(own) & static_cast<std::uint32_t>(traits)) != 0;
}

int http_status_of(ReasonCode reason) { return kReasonColumns[static_cast<std::uint8_t>(reason)].status; }

}  // namespace mesh::model
