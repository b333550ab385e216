// Builds the output of translate_consul_config(). Each value and message goes to the file that its setting
// came from, so later validation errors point at the user's text. Internal to model/config/consul_config.cc.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/schema/message.h"
#include "model/config/consul_config.h"

namespace mesh::model {

// Borrows the file and the findings.
class ConsulWriter {
 public:
  ConsulWriter(TranslatedFile& file, std::vector<YamlFinding>& findings) : file_(file), findings_(findings) {}

  // REQUIRES that `path`, such as "ports.http", names a field of ConfigFile.
  void put(std::string_view path, const YamlNode& value);
  void warn(YamlMark mark, std::string message, std::string_view hint);
  void reject(YamlMark mark, std::string message, std::string_view hint);

 private:
  void field(YamlNode& place, const FieldRow& row, const YamlNode& value, const std::string& path);
  void element(YamlNode& place, const FieldRow& row, const YamlNode& value, const std::string& path);
  // Why the value of an opaque field is invalid. Empty if it is valid, and for other fields.
  std::string ignorable_error(const MessageTable& table, const FieldRow& row, const YamlNode::Entry& entry);
  void unknown_field(const MessageTable& table, const YamlNode::Entry& entry, const std::string& path);

  TranslatedFile& file_;
  std::vector<YamlFinding>& findings_;
};

}  // namespace mesh::model
