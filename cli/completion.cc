#include "cli/completion.h"

#include <algorithm>
#include <map>

#include "base/ascii.h"
#include "cli/adopt/watch.h"
#include "cli/invocation.h"
#include "model/policy/service_intentions.h"
#include "model/routing/config_entry.h"

namespace mesh::cli {
namespace {

constexpr std::string_view kCompletionTimeout = "500ms";

// COMP_WORDS is split at ':' and '=', so the script splits the line itself. Without candidates, all three
// scripts complete file names.
constexpr std::string_view kBashScript = R"script(# Bash completion for meshctl
_meshctl() {
  local line=${COMP_LINE:0:COMP_POINT} words candidate
  read -ra words <<<"$line"
  [[ $line == *[[:space:]] ]] && words+=('')
  COMPREPLY=()
  while IFS=$'\t' read -r candidate _; do
    COMPREPLY+=("${candidate#*=}")
  done < <("${1/#\~/$HOME}" __complete "${words[@]:1}" 2>/dev/null </dev/null)
}
complete -o default -F _meshctl meshctl
)script";

constexpr std::string_view kZshScript = R"script(#compdef meshctl
_meshctl() {
  local line
  local -a candidates
  "${words[1]/#\~/$HOME}" __complete "${(@Q)words[2,CURRENT-1]}" "$PREFIX" 2>/dev/null </dev/null |
    while IFS= read -r line; do
      candidates+=("${${line/$'\t'/:}%:}")
    done
  if (( $#candidates )); then _describe meshctl candidates; else _files; fi
}
if [[ $funcstack[1] == _meshctl ]]; then _meshctl "$@"; else compdef _meshctl meshctl; fi
)script";

constexpr std::string_view kFishScript = R"script(# fish completion for meshctl
function __meshctl_complete
    set -l words (commandline -opc)
    set -l current (commandline -ct)
    set -l program (string replace -r '^~' $HOME -- $words[1])
    set -e words[1]
    set -l candidates (command -q $program; and $program __complete $words "$current" 2>/dev/null </dev/null)
    if set -q candidates[1]
        printf '%s\n' $candidates
    else
        __fish_complete_path "$current"
    end
end
complete -c meshctl -f -a '(__meshctl_complete)'
)script";

// Shells insert a candidate into the command line, so it must not contain their syntax or look like a flag.
bool is_shell_safe(std::string_view name) {
  const auto is_safe = [](char c) {
    return is_letter(c) || is_digit(c) || std::string_view("._-/@").find(c) != std::string_view::npos;
  };
  return !name.empty() && name.front() != '-' && std::ranges::all_of(name, is_safe);
}

class Completer {
 public:
  explicit Completer(std::span<const std::string> words) : current_(words.back()) {
    auto typed = words.first(words.size() - 1);
    wants_topic_ = typed.size() == 1 && typed.front() == "help";
    if (!typed.empty() && typed.front() == "help") typed = typed.subspan(1);
    std::size_t path_words = 0;
    for (std::size_t i = 0; i < typed.size(); ++i) {
      typed_path_ += typed[i] + ' ';
      for (const Command& command : meshctl().commands) {
        if (std::string(command.path) + ' ' != typed_path_) continue;
        command_ = &command;
        path_words = i + 1;
      }
    }
    if (command_ != nullptr) read_arguments(typed.subspan(path_words));
  }

  std::string candidates() {
    if (pending_flag_ != nullptr) {
      offer_flag_values(*pending_flag_);
    } else if (command_ != nullptr && !flags_ended_ && current_.starts_with('-')) {
      offer_flags();
    } else {
      offer_subcommands();
      if (wants_topic_)
        for (const Topic& topic : meshctl().topics) offer(std::string(topic.name), topic.summary);
      if (command_ != nullptr && arguments_.size() < command_->arguments.size())
        offer_argument_values(command_->arguments[arguments_.size()].name);
    }
    std::string out;
    for (const auto& [word, description] : offered_) out += fmt::format("{}\t{}\n", word, description);
    return out;
  }

 private:
  // `word` is "--name", "--name=value" or "-letter".
  [[nodiscard]] const Flag* find_flag(std::string_view word) const {
    word = word.substr(0, word.find('='));
    for (const auto* flags : {&command_->flags, &command_->aliases, &meshctl().common})
      for (const Flag& flag : *flags)
        if (word.starts_with("--") ? word.substr(2) == flag.name
                                   : word.size() == 2 && word.substr(1) == flag.letter)
          return &flag;
    return nullptr;
  }

  void read_arguments(std::span<const std::string> words) {
    for (const std::string& word : words) {
      if (pending_flag_ != nullptr) {
        flags_[std::string(std::exchange(pending_flag_, nullptr)->name)] = {word};
      } else if (flags_ended_ || !word.starts_with('-')) {
        arguments_.push_back(word);
      } else if (word == "--") {
        flags_ended_ = true;
      } else if (const Flag* flag = find_flag(word); flag != nullptr && !flag->value.empty()) {
        const std::size_t equals = word.find('=');
        if (equals == std::string::npos) {
          pending_flag_ = flag;
        } else {
          flags_[std::string(flag->name)] = {word.substr(equals + 1)};
        }
      }
    }
  }

  void offer(std::string word, std::string_view description) {
    if (word.starts_with(current_)) offered_.emplace(std::move(word), description);
  }

  void offer_value(std::string_view value) {
    if (is_shell_safe(value)) offer(value_prefix_ + std::string(value), {});
  }

  void offer_subcommands() {
    for (const Command& command : meshctl().commands) {
      if (!command.path.starts_with(typed_path_)) continue;
      const std::string_view rest = command.path.substr(typed_path_.size());
      const std::size_t space = rest.find(' ');
      offer(std::string(rest.substr(0, space)), space == std::string_view::npos ? command.summary : "");
    }
  }

  void offer_flags() {
    if (const std::size_t equals = current_.find('='); equals != std::string::npos) {
      value_prefix_ = current_.substr(0, equals + 1);
      if (const Flag* flag = find_flag(current_)) offer_flag_values(*flag);
      return;
    }
    for (const auto* flags : {&command_->flags, &command_->aliases, &meshctl().common})
      for (const Flag& flag : *flags) offer(fmt::format("--{}", flag.name), flag.help);
  }

  void offer_flag_values(const Flag& flag) {
    for (const std::string_view choice : flag.choices) offer_value(choice);
    if (flag.name == "from" || flag.value == "SOURCE") return offer_callers();
    for (const std::string_view name : {"service", "source", "destination", "to"})
      if (flag.name == name) offer_services();
    if (flag.name == "node") offer_nodes();
  }

  void offer_argument_values(std::string_view argument) {
    const std::string_view path = command_->path;
    if (path == "services deregister") {
      offer_from_agent("/v1/agent/services", {});
    } else if (argument == "SERVICE" || argument == "DESTINATION") {
      offer_services();
    } else if (argument == "SOURCE") {
      offer_callers();
    } else if (argument == "UNIT" || argument == "TARGET") {
      for (const std::string& unit : running_units())
        if (unit.ends_with(".service")) offer_value(unit);
    } else if ((path.starts_with("kv ") || path == "lock") && (argument == "KEY" || argument == "PREFIX")) {
      offer_keys(current_);
      if (const std::string folder = only_folder(); !folder.empty()) offer_keys(folder);
    } else if (argument == "SHELL") {
      for (const std::string_view shell : kCompletionShells) offer_value(shell);
    } else if ((path == "people remove" || path == "people logout") && argument == "NAME") {
      offer_people();
    } else if (argument == "NODE" || (path.starts_with("people ") && argument == "HOST") ||
               argument == "SERVER" || path == "cluster replace") {
      offer_nodes();
    } else if (path.starts_with("config ") && argument == "KIND") {
      for (const std::string& kind : model::config_kinds()) offer_value(kind);
      offer_value(model::kServiceIntentions);
    } else if (path.starts_with("config ") && argument == "NAME" && !arguments_.empty()) {
      offer_from_agent("/v1/config/" + url_escape(arguments_.front()) + "?stale", "Name");
    }
  }

  bool offer_services() { return offer_from_agent("/v1/catalog/services?registered&stale", {}); }
  void offer_nodes() { offer_from_agent("/v1/catalog/nodes?stale", "Node"); }
  void offer_people() { offer_from_agent("/v1/mesh/people?stale", "Name", "Principals"); }

  // Services, node/NAME for the processes of no service, and people and groups once their prefix is begun.
  void offer_callers() {
    const std::string_view typed = std::string_view(current_).substr(value_prefix_.size());
    if (typed.starts_with('p') || typed.starts_with('g')) offer_people();
    const std::string nodes = value_prefix_ + "node/";
    if (!current_.starts_with(nodes)) {
      if (!offer_services()) return;
      offer(nodes, "processes of no service");
      if (only_folder().empty()) return;
    }
    value_prefix_ = nodes;
    offer_nodes();
  }

  // Offers the keys and folders that start with `prefix`, but not the contents of those folders.
  void offer_keys(const std::string& prefix) {
    offer_from_agent("/v1/kv/" + url_escape(prefix, "/") + "?keys&separator=/&stale", {});
  }

  // A shell appends a space to a single candidate. If that is a folder, its contents must be offered too.
  [[nodiscard]] std::string only_folder() const {
    return offered_.size() == 1 && offered_.begin()->first.ends_with('/') ? offered_.begin()->first : "";
  }

  // Offers the keys of an object, or the items of a list, or `field` of each item. `list` selects a member
  // of the response. False if the request fails.
  bool offer_from_agent(const std::string& path, std::string_view field, std::string_view list = {}) {
    Parsed parsed;
    for (const char* name :
         {"address", "secret-file", "dc", "ca-file", "client-cert", "client-key", "tls-server-name"})
      if (const auto given = flags_.find(name); given != flags_.end()) parsed.flags.insert(*given);
    parsed.flags["timeout"] = {std::string(kCompletionTimeout)};
    Invocation run(std::move(parsed));
    const Result<JsonValue> response = run.get_json(path);
    if (!response.ok()) return false;
    const JsonValue& values = list.empty() ? *response : response->at(list);
    for (const auto& member : values.members()) offer_value(member.first);
    for (const JsonValue& item : values.items()) {
      if (field.empty()) {
        offer_value(item.string().value_or(""));
      } else {
        offer_value(item.string_at(field));
      }
    }
    return true;
  }

  std::string current_;
  std::string typed_path_;  // the earlier words, each followed by a space
  const Command* command_ = nullptr;
  std::vector<std::string> arguments_;
  std::map<std::string, std::vector<std::string>> flags_;
  const Flag* pending_flag_ = nullptr;  // the current word is its value
  bool flags_ended_ = false;
  bool wants_topic_ = false;  // the current word follows "help"
  std::string value_prefix_;  // what precedes each value: "--name=", "node/" or both
  std::map<std::string, std::string_view> offered_;
};

}  // namespace

std::optional<std::string_view> completion_script(std::string_view shell) {
  if (shell == "bash") return kBashScript;
  if (shell == "zsh") return kZshScript;
  if (shell == "fish") return kFishScript;
  return std::nullopt;
}

std::string completion_candidates(std::span<const std::string> words) {
  return words.empty() ? std::string() : Completer(words).candidates();
}

}  // namespace mesh::cli
