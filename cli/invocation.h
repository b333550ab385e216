// One run of a command: its words, the agent, and where its output goes. Main thread only.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/text/json.h"
#include "base/result.h"
#include "cli/client.h"
#include "cli/command.h"

namespace mesh::cli {

// The common flags that configure HTTPS.
struct HttpsFlag {
  std::string_view name;
  const char* variable;
  ClientSetting HttpsSettings::*setting;
};
inline constexpr HttpsFlag kHttpsFlags[] = {{"ca-file", "MESHD_CACERT", &HttpsSettings::ca_file},
                                            {"client-cert", "MESHD_CLIENT_CERT", &HttpsSettings::certificate_file},
                                            {"client-key", "MESHD_CLIENT_KEY", &HttpsSettings::key_file},
                                            {"tls-server-name", "MESHD_TLS_SERVER_NAME", &HttpsSettings::server_name}};

class Invocation {
 public:
  explicit Invocation(Parsed parsed) : parsed_(std::move(parsed)) {}

  [[nodiscard]] bool has(std::string_view flag) const { return parsed_.flags.contains(flag); }
  // The last value given, or `otherwise`.
  [[nodiscard]] std::string flag(std::string_view name, std::string_view otherwise = {}) const;
  // All values given, of a flag that may be repeated.
  [[nodiscard]] std::vector<std::string> flags(std::string_view name) const;
  void set_flag(std::string_view name, std::string value) { parsed_.flags[std::string(name)] = {std::move(value)}; }
  // REQUIRES the command's table has it and it is not optional, or argument_count() > i.
  [[nodiscard]] const std::string& argument(std::size_t i) const;
  void set_argument(std::size_t i, std::string value) { parsed_.arguments.at(i) = std::move(value); }
  [[nodiscard]] std::size_t argument_count() const { return parsed_.arguments.size(); }
  [[nodiscard]] bool json() const { return has("json"); }
  // The value of --timeout, or `otherwise`. Error Invalid.
  [[nodiscard]] Result<Duration> timeout(Duration otherwise) const;

  // Connects on first use, by --address, --timeout and the environment. `patience`: without --timeout.
  [[nodiscard]] Result<Client*> client(Duration patience = seconds(10));
  // Like client(), but a new one each time.
  [[nodiscard]] Result<std::unique_ptr<Client>> make_client(Duration patience) const;
  // One request through client(). call_json() also parses the response.
  [[nodiscard]] Result<JsonValue> get_json(std::string_view path);
  [[nodiscard]] Result<net::HttpResponse> call(net::HttpMethod method, std::string_view path, Bytes body = {});
  [[nodiscard]] Result<JsonValue> call_json(net::HttpMethod method, std::string_view path, Bytes body = {});

  // Output is collected and written at the end, so that an error leaves no half table.
  void print(std::string_view text) { out_ += text; }
  // Indented JSON and a newline.
  void print_json(const JsonValue& value);
  // What --json decides on.
  void show(const JsonValue& value, std::string_view text) { json() ? print_json(value) : print(text); }
  // The same for an agent's response, which is read as a message only if it is shown as text.
  template <Message M>
  [[nodiscard]] Status show_response(const JsonValue& response, std::string (*text_of)(const M&)) {
    MESH_TRY(message, json() ? M() : read_response<M>(response));
    show(response, text_of(message));
    return {};
  }
  [[nodiscard]] const std::string& out() const { return out_; }
  [[nodiscard]] std::string take_out() { return std::exchange(out_, {}); }

  // The exit status if the command decides it itself (doctor); else by the Status.
  void set_exit(Exit exit) { exit_ = exit; }
  [[nodiscard]] Exit exit() const { return exit_; }
  // Overrides the exit status that the command's error code would select.
  void set_failure_exit(std::optional<Exit> status) { failure_exit_ = status; }
  [[nodiscard]] Exit failure_exit(Code code) const { return failure_exit_.value_or(exit_of(code)); }

 private:
  Parsed parsed_;
  std::unique_ptr<Client> client_;
  std::string out_;
  Exit exit_ = Exit::Ok;
  std::optional<Exit> failure_exit_;
};

// Asks on standard error, so that --json stays JSON; --yes is an answer, too. Errors: Cancelled, by anything but y; Invalid, the
// input has ended.
[[nodiscard]] Status confirm(const Invocation& run, std::string_view question);
// Whether standard input and standard error are terminals, and --yes is absent.
[[nodiscard]] bool can_prompt(const Invocation& run);
// For commands that scripts run without --yes. List them in add_yes_flags().
[[nodiscard]] Status confirm_on_terminal(const Invocation& run, std::string_view question);

// The ACL token in a file. `flag` names the file's option in errors.
[[nodiscard]] Result<std::string> read_token_file(const std::string& path, std::string_view flag);

[[nodiscard]] JsonValue json_list(const std::vector<std::string>& strings);
[[nodiscard]] JsonValue json_without(const JsonValue& object, std::initializer_list<std::string_view> names);
// A copy of the object with this member added or replaced.
[[nodiscard]] JsonValue json_with(const JsonValue& object, std::string_view name, JsonValue value);
// The strings of a JSON list as a table cell.
[[nodiscard]] std::string joined(const JsonValue& list, std::string_view separator);

// Text of a member of a JSON object as a table cell: "" for what is missing, numbers and booleans as they read.
[[nodiscard]] std::string cell(const JsonValue& object, std::string_view name);

// For flags that restrict something: an unset shell variable must not lift the restriction.
[[nodiscard]] Status reject_empty_flag(const Invocation& run, std::string_view name);

}  // namespace mesh::cli
