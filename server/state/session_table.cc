#include "server/state/session_table.h"

#include <algorithm>

namespace mesh::server {

namespace {

std::vector<Bytes> places_of(const model::Session& session) {
  std::vector<Bytes> out{model::key_on_node(session.node_id.text(), "")};
  for (const std::string& check : model::check_ids(session)) out.push_back(model::key_on_node(session.node_id.text(), check));
  for (Bytes& place : out) {
    place.push_back('\0');
    place += session.id;
  }
  return out;
}

}  // namespace

Status SessionTable::change(const model::RowChange& row, std::uint64_t index) {
  using Rows = model::RowTable<model::Session>;
  MESH_TRY(prepared, Rows::prepare(row).context("while reading a session"));
  if (prepared.value && prepared.value->id != row.key) return error(Code::Corrupt, "a session does not belong to its key");
  const Rows::Change change = rows_.put(row.key, std::move(prepared));
  if (change.same) return {};
  hash_ += change.hash_added;
  index_ = std::max(index_, index);
  if (change.before)
    for (const Bytes& place : places_of(*change.before)) places_.erase(place);
  if (change.after)
    for (Bytes& place : places_of(*change.after)) places_.set(std::move(place), change.after->id);
  return {};
}

std::vector<std::string> SessionTable::on_node(std::string_view node_id, std::size_t most) const {
  return below(model::key_on_node(node_id, ""), most);
}

std::vector<std::string> SessionTable::below(ByteView place, std::size_t most) const {
  Bytes prefix(place);
  prefix.push_back('\0');
  std::vector<std::string> out;
  for (auto it = places_.lower_bound(prefix); it != places_.end() && out.size() < most; ++it) {
    if (!ByteView(it->first).starts_with(prefix)) break;
    out.push_back(it->second);
  }
  return out;
}

}  // namespace mesh::server
