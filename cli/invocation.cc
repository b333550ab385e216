#include "cli/invocation.h"

#include <unistd.h>

#include <algorithm>
#include <cstdio>

#include "base/os/file.h"
#include "base/text/secret_text.h"
#include "base/text/time_text.h"
#include "cli/login/saved_login.h"

namespace mesh::cli {
namespace {

constexpr ByteCount kTokenBytesMax{4096};

// The first word of the file. A file without a usable token is an error: sending none would run the command
// with the permissions of the user, who may be root.
Result<std::string> token_of(const Invocation& run) {
  const std::string path = run.flag("secret-file", environment_value("MESHD_TOKEN_FILE"));
  MESH_TRY_STATUS(reject_empty_flag(run, "secret-file"));
  if (path.empty()) return std::string();
  return read_token_file(path, "--secret-file");
}

Result<HttpsSettings> https_settings_of(const Invocation& run, const Command* command, std::string_view address) {
  HttpsSettings settings;
  for (const auto& [name, variable, member] : kHttpsFlags) {
    ClientSetting* setting = &(settings.*member);
    *setting = {fmt::format("--{} ({})", name, variable), environment_setting(variable).value};
    // A command's own flag of that name has another meaning.
    if (!run.has(name) || (command != nullptr && std::ranges::count(command->flags, name, &Flag::name) != 0)) continue;
    MESH_TRY_STATUS(reject_empty_flag(run, name));
    if (!address.starts_with("https://")) return error(Code::Invalid, "--{} requires an --address that starts with https://", name);
    setting->value = run.flag(name);
  }
  return settings;
}

}  // namespace

Result<std::string> read_token_file(const std::string& path, std::string_view flag) {
  MESH_TRY(bytes, read_input_file(path, kTokenBytesMax).context("in {}", flag));
  const std::string text = decode_secret_text(bytes);
  std::string token = text.substr(0, text.find_first_of(" \t\r\n"));
  if (token.empty()) return error(Code::Invalid, "the token file {} is empty; write the token's SecretID to it", path);
  if (token.starts_with('#') || !std::all_of(token.begin(), token.end(), [](char c) { return c > ' ' && c <= '~'; }))
    return error(Code::Invalid, "the token file {} does not start with a token; save only the SecretID, as UTF-8", path);
  return token;
}

std::string Invocation::flag(std::string_view name, std::string_view otherwise) const {
  return flag_of(parsed_, name, otherwise);
}

std::vector<std::string> Invocation::flags(std::string_view name) const {
  const auto found = parsed_.flags.find(name);
  return found == parsed_.flags.end() ? std::vector<std::string>() : found->second;
}

const std::string& Invocation::argument(std::size_t i) const {
  CHECK(i < parsed_.arguments.size(), "argument {} of {}", i, parsed_.arguments.size());
  return parsed_.arguments[i];
}

Result<Duration> Invocation::timeout(Duration otherwise) const {
  if (!has("timeout")) return otherwise;
  const auto given = parse_duration(flag("timeout"));
  if (given && *given > Duration{}) return *given;
  return error(Code::Invalid, "--timeout: '{}' is not a duration such as 10s or 500ms", flag("timeout"));
}

Result<Client*> Invocation::client(Duration patience) {
  if (client_ != nullptr) return client_.get();
  MESH_TRY(made, make_client(patience));
  client_ = std::move(made);
  return client_.get();
}

Result<std::unique_ptr<Client>> Invocation::make_client(Duration patience) const {
  const std::string address = flag("address", environment_setting("MESHD_HTTP_ADDR").value);
  MESH_TRY(limit, timeout(patience));
  MESH_TRY(token, token_of(*this));
  MESH_TRY_STATUS(reject_empty_flag(*this, "dc"));
  MESH_TRY(https, https_settings_of(*this, parsed_.command, address));
  MESH_TRY(made, Client::make({address, limit, token, https}));
  if (token.empty()) {
    MESH_TRY(saved, saved_token(made->agent(), parsed_.command == nullptr ? "" : parsed_.command->path));
    if (!saved.empty())
      made->set_token(std::move(saved), "the saved login is no longer valid, so run 'meshctl login' or 'meshctl logout'");
  }
  made->set_datacenter(flag("dc"));
  return made;
}

Result<JsonValue> Invocation::get_json(std::string_view path) {
  MESH_TRY(agent, client());
  return agent->get_json(path);
}

Result<net::HttpResponse> Invocation::call(net::HttpMethod method, std::string_view path, Bytes body) {
  MESH_TRY(agent, client());
  return agent->call(method, path, std::move(body));
}

Result<JsonValue> Invocation::call_json(net::HttpMethod method, std::string_view path, Bytes body) {
  MESH_TRY(response, call(method, path, std::move(body)));
  return parse_json(response.body).context("while reading the agent's response");
}

void Invocation::print_json(const JsonValue& value) {
  JsonWriter writer(out_, {.pretty = true});
  write_json(writer, value);
  out_ += '\n';
}

Status reject_empty_flag(const Invocation& run, std::string_view name) {
  for (const std::string& value : run.flags(name))
    if (value.empty()) return error(Code::Invalid, "--{} is empty; give it a value or omit the flag", name);
  return {};
}

Status confirm(const Invocation& run, std::string_view question) {
  if (run.has("yes")) return {};
  std::fputs(fmt::format("{} [y/N] ", question).c_str(), stderr);
  char line[16] = {};
  if (std::fgets(line, sizeof line, stdin) == nullptr) return error(Code::Invalid, "cannot prompt for confirmation, so nothing was changed; use --yes to skip the prompt");
  if (line[0] == 'y' || line[0] == 'Y') return {};
  return error(Code::Cancelled, "nothing was changed");
}

bool can_prompt(const Invocation& run) { return !run.has("yes") && isatty(STDIN_FILENO) != 0 && isatty(STDERR_FILENO) != 0; }

Status confirm_on_terminal(const Invocation& run, std::string_view question) { return can_prompt(run) ? confirm(run, question) : Status(); }

JsonValue json_list(const std::vector<std::string>& strings) {
  return JsonValue(JsonList(strings.begin(), strings.end()));
}

JsonValue json_without(const JsonValue& object, std::initializer_list<std::string_view> names) {
  JsonMembers members;
  for (const auto& member : object.members())
    if (std::find(names.begin(), names.end(), member.first) == names.end()) members.push_back(member);
  return JsonValue(std::move(members));
}

JsonValue json_with(const JsonValue& object, std::string_view name, JsonValue value) {
  JsonMembers members = json_without(object, {name}).members();
  members.emplace_back(name, std::move(value));
  return JsonValue(std::move(members));
}

std::string joined(const JsonValue& list, std::string_view separator) {
  std::string out;
  for (const JsonValue& item : list.items()) {
    if (!out.empty()) out += separator;
    out += item.string().value_or("");
  }
  return out;
}

std::string cell(const JsonValue& object, std::string_view name) {
  const JsonValue* value = object.find(name);
  if (value == nullptr || value->is_null()) return {};
  if (const auto text = value->string()) return std::string(*text);
  return json_text(*value);
}

}  // namespace mesh::cli
