#!/usr/bin/env python3
"""Self-test of lint: each rule finds its bad examples and leaves the good ones alone."""
import tempfile
import unittest
from pathlib import Path

import calls
import diagnosis
import docs
import documented_limits
import headers
import layers
import limits
import members
import messages
import patterns
import releases
import texts
import unity
from functions import functions
from tree import Tree, bare_code


def lines_found(rule, path, text, **others):
    """Lines of the findings in path, in a tree of that file and others (name "a__b" stands for a/b.h)."""
    tree = Tree({path: text, **{name.replace("__", "/") + ".h": body for name, body in others.items()}})
    return [finding.line for finding in rule.check(tree) if finding.path == path]


class Layers(unittest.TestCase):
    def found(self, path, include, **others):
        return lines_found(layers, path, f"// first\n#include {include}\n", **others)

    def test_matrix(self):
        bad = [("base/a.cc", "model/b"), ("model/a.cc", "net/b"), ("net/a.cc", "model/b"), ("raft/a.cc", "net/b"),
               ("raft/a.cc", "storage/b"), ("gossip/a.cc", "net/b"), ("storage/a.cc", "model/b"), ("server/a.cc", "agent/b"),
               ("agent/a.cc", "server/b"), ("agent/dns/a.cc", "raft/b"), ("agent/proxy/a.cc", "agent/b"),
               ("agent/proxy/a.cc", "gossip/b"), ("server/a.cc", "agent/proxy/b"), ("cli/a.cc", "agent/b"),
               ("base/a.cc", "tests/b"), ("daemon/a.cc", "tests/b"), ("daemon/a.cc", "bench/b")]
        for path, target in bad:
            with self.subTest(path=path, target=target):
                self.assertEqual(self.found(path, f'"{target}.h"', **{target.replace("/", "__"): ""}), [2])
        good = [("model/a.cc", "base/b"), ("net/a.cc", "base/b"), ("storage/a.cc", "raft/b"), ("gossip/driver.cc", "net/b"),
                ("agent/a.cc", "agent/proxy/b"), ("agent/proxy/a.cc", "model/b"), ("server/a.cc", "storage/b"),
                ("daemon/a.cc", "server/b"), ("daemon/a.cc", "cli/b"), ("tests/sim/a.cc", "storage/b"), ("bench/a.cc", "agent/proxy/b")]
        for path, target in good:
            with self.subTest(path=path, target=target):
                self.assertEqual(self.found(path, f'"{target}.h"', **{target.replace("/", "__"): ""}), [])

    def test_proxy_layers_follow_a_call(self):
        cases = [("listeners/a", "http/b", []), ("http/a", "tcp/b", []), ("auth/a", "transport/b", []),
                 ("worker", "snapshot/b", []), ("http/a", "listeners/b", [2]), ("auth/a", "http/b", [2]),
                 ("transport/a", "balancing/b", [2]), ("snapshot/a", "limits/b", [2]), ("listeners/a", "worker", [2]),
                 ("transport/a", "worker_context", [2]), ("new/a", "snapshot/b", [2]), ("http/a", "new/b", [2])]
        for path, target, lines in cases:
            with self.subTest(path=path, target=target):
                header = {"agent__proxy__" + target.replace("/", "__"): ""}
                self.assertEqual(self.found(f"agent/proxy/{path}.cc", f'"agent/proxy/{target}.h"', **header), lines)

    def test_walls(self):
        for path, header in [("base/a.cc", "uv.h"), ("agent/a.cc", "mbedtls/ssl.h"), ("server/a.cc", "rocksdb/db.h"),
                             ("base/a.cc", "rapidjson/reader.h"), ("agent/a.cc", "yaml-cpp/yaml.h"), ("net/a.cc", "CLI/CLI.hpp"),
                             ("daemon/a.cc", "bpf/libbpf.h"), ("raft/a.cc", "xxhash.h"), ("net/a.cc", "boost/asio.hpp")]:
            with self.subTest(path=path, header=header):
                self.assertEqual(self.found(path, f"<{header}>"), [2])
        for path, header in [("net/a.cc", "uv.h"), ("storage/a.cc", "rocksdb/db.h"), ("base/text/json_parse.cc", "rapidjson/reader.h"),
                             ("base/text/yaml.cc", "yaml-cpp/yaml.h"), ("cli/a.cc", "CLI/CLI.hpp"), ("base/a.cc", "fmt/core.h"),
                             ("raft/a.cc", "vector"), ("net/a.cc", "sys/socket.h"), ("tests/fuzz/a.cc", "rapidjson/reader.h")]:
            with self.subTest(path=path, header=header):
                self.assertEqual(self.found(path, f"<{header}>"), [])

    def test_state_and_fsm_include_no_other_server_folder(self):
        cases = [("state", "server/membership/b", [2]), ("state", "server/fsm/b", [2]), ("fsm", "server/ca/b", [2]),
                 ("fsm", "server/b", [2]), ("fsm", "server/state/b", []), ("fsm", "server/fsm/b", []),
                 ("state", "model/b", []), ("ca", "server/fsm/b", [])]
        for folder, target, lines in cases:
            with self.subTest(folder=folder, target=target):
                header = {target.replace("/", "__"): ""}
                self.assertEqual(self.found(f"server/{folder}/a.cc", f'"{target}.h"', **header), lines)

    def test_only_one_file_sees_the_command_line_parser(self):
        tree = Tree({"cli/a.cc": "#include <CLI/CLI.hpp>\n", "cli/b.cc": "#include <CLI/CLI.hpp>\n"})
        self.assertEqual([f.path for f in layers.check(tree)], ["cli/b.cc"])

    def test_paths_start_at_the_root_and_folders_are_known(self):
        self.assertEqual(lines_found(layers, "net/a.cc", '#include "b.h"\n', net__b=""), [1])
        self.assertEqual(lines_found(layers, "util/a.cc", "int a;\n"), [0])


class DocumentedLimits(unittest.TestCase):
    CODE = {"net/a.h": """inline constexpr std::size_t kRowsMax = 20'000;
                          inline constexpr std::size_t kBodyMax = std::size_t{512} << 10;
                          constexpr ByteCount kFileMax{2 * net::kBodyMax};
                          constexpr Duration kLife = hours(7 * 24) + hours(24);
                          constexpr int kTwiceMax = 1;
                          constexpr int kOddMax = f(1);
                          struct Options { Duration idle_max = seconds(75); };""",
            "net/b.h": "constexpr int kTwiceMax = 2;", "tests/c.cc": "constexpr int kRowsMax = 3;"}

    def found(self, value):
        page = f"# Limits\n| Limit | {value} | 429 |\n"
        return [finding.line for finding in limits.check(Tree({**self.CODE, documented_limits.PAGE: page}))]

    def test_values_that_agree_with_the_code(self):
        for value in ["20,000<!--kRowsMax-->", "512 KiB<!--kBodyMax--> to 1 MiB<!--kFileMax-->", "None",
                      "8 days<!--kLife-->", "2<!--b.h:kTwiceMax-->", "75 s<!--net/a.h:idle_max-->",
                      "5<!--unchecked-->"]:
            with self.subTest(value=value):
                self.assertEqual(self.found(value), [])

    def test_wrong_unchecked_and_ambiguous_values(self):
        for value in ["2,000<!--kRowsMax-->", "512 MiB<!--kBodyMax-->", "8 h<!--kLife-->", "20,000",
                      "512 KiB<!--kBodyMax--> to 2 MiB<!--kFileMax-->", "1<!--kGoneMax-->", "1<!--kOddMax-->",
                      "1<!--kTwiceMax-->", "1<!--b.h:kTwiceMax-->", "many<!--kRowsMax-->", "`kRowsMax`"]:
            with self.subTest(value=value):
                self.assertEqual(self.found(value), [2])


class Limits(unittest.TestCase):
    def body(self, lines):
        return "void f() {\n" + "  g();\n" * (lines - 2) + "}\n"

    def test_function(self):
        self.assertEqual(lines_found(limits, "net/a.cc", "\n" + self.body(71)), [2])
        self.assertEqual(lines_found(limits, "net/a.cc", self.body(70)), [])

    def test_file(self):
        self.assertEqual(lines_found(limits, "net/a.cc", "int a;\n" * 801), [0])
        self.assertEqual(lines_found(limits, "net/a.cc", "int a;\n" * 800), [])

    def ratchet(self, entry, lines):
        tree = Tree({"net/a.cc": self.body(lines), limits.RATCHET: f"# why\n{entry}\n"})
        return [(f.path, f.message.split(":")[0]) for f in limits.check(tree)]

    def test_ratchet_holds_and_never_loosens(self):
        self.assertEqual(self.ratchet("net/a.cc f 80", 80), [])
        self.assertEqual(self.ratchet("net/a.cc f 80", 81), [("net/a.cc", "f() grew to 81 lines, the ratchet is at 80")])
        self.assertEqual(self.ratchet("net/a.cc f 80", 75), [("net/a.cc", "f() shrank to 75 lines")])
        self.assertEqual(self.ratchet("net/a.cc f 80", 60), [(limits.RATCHET, "net/a.cc f is within the limit")])
        self.assertEqual(self.ratchet("net/gone.cc 900", 60), [(limits.RATCHET, "net/gone.cc  is within the limit")])


class Members(unittest.TestCase):
    def counts(self, text):
        return {c.name: c.members for c in members.classes("a.h", text)}

    def test_data_members(self):
        for body, count in [("int a, b = f(1, 2), c{3};", 3), ("std::map<int, std::pair<A, B>> a{};", 1), ("char a[4]; int b : 2;", 2),
                            ("UniqueFunction<void(int, int)> a;", 1), ("void (*a)(int, int) = nullptr;", 1), ("int a = 1 << 4, b;", 2),
                            ("private: [[no_unique_address]] B a; alignas(8) mutable int b;", 2), ("decltype(f()) a;", 1),
                            ("Timer a{loop, [this] { int b; f(); }};", 1), ("B a = [] { return 1; }();", 1), ("enum { X, Y } a;", 1),
                            ("A() : a{1}, b(2), c{} {} int a;", 1), ("int f() const { int b; } int a;", 1), ("MESH_FIELDS(A, B) int a;", 1),
                            ("A& operator=(A b) { f(); } int a;", 1), ("bool operator<(A b) const { f(); } std::vector<int> a;", 1)]:
            with self.subTest(body):
                self.assertEqual(self.counts(f"struct A {{ {body} }};"), {"A": count})

    def test_other_declarations(self):
        for body in ["void f(int a, int b = 1);", "virtual ~A() = default;", "A& operator=(const A&) = delete;", "static constexpr int kA = 1;",
                     "using B = int;", "friend class B;", "struct B;", "enum class E : int { X, Y };", "static_assert(kA);", "// int a;\n",
                     "template <class T, class U = int> void f(T a) { int b; }", "auto f() -> std::pair<int, int> { return {}; }"]:
            with self.subTest(body):
                self.assertEqual(self.counts(f"struct A {{ {body} }};"), {"A": 0})

    def test_nested_classes_are_counted_separately(self):
        text = """namespace a::b { template <class T> class [[nodiscard]] A final : public B<T>, C {
                    struct D { int a, b; }; struct E { int a; } e; };
                  struct A::F { int a; }; }"""
        self.assertEqual(self.counts(text), {"A": 1, "A::D": 2, "A::E": 1, "A::F": 1})

    def found(self, count, entry="", path="net/a.h", name="A"):
        tree = Tree({path: f"class {name} {{\n" + "  int a;\n" * count + "};\n", limits.RATCHET: entry})
        return [f.message.split(":")[0] for f in limits.check(tree)]

    def test_limit(self):
        self.assertEqual(self.found(40), [])
        self.assertEqual(self.found(41), ["class A has 41 data members, 40 are allowed"])
        self.assertEqual(self.found(41, path="tests/a.h"), [])

    def test_ratchet(self):
        entry = "net/a.h class A 45"
        self.assertEqual(self.found(45, entry), [])
        self.assertEqual(self.found(46, entry), ["class A grew to 46 data members, the ratchet is at 45"])
        self.assertEqual(self.found(44, entry), ["class A shrank to 44 data members"])
        self.assertEqual(self.found(40, entry), ["net/a.h class A is within the limit"])

    def test_lower_limits(self):
        for (path, name), limit in limits.LOWER_MEMBER_LIMITS.items():
            self.assertEqual(self.found(limit, path=path, name=name), [])
            self.assertEqual(self.found(limit + 1, path=path, name=name), [f"class {name} has {limit + 1} data members, {limit} are allowed"])


class Functions(unittest.TestCase):
    def names(self, text):
        return [(f.name, f.line, f.lines) for f in functions("a.cc", text)]

    def test_kinds_of_functions(self):
        cases = {
            "int f() { return 1; }": [("f", 1, 1)],
            "namespace a {\nstruct stat f(int x)\n{\n}\n}": [("f", 2, 3)],
            "template <class T>\n  requires(sizeof(T) > 1)\nvoid A<T>::g() const noexcept {\n}": [("g", 1, 4)],
            "struct A : B<int> {\n  A() : a_(1), b_{2} {\n    x();\n  }\n  ~A() override {}\n};": [("A", 2, 3), ("~A", 5, 1)],
            "A::A(int a)\n    : a_{a}, b_{std::move(b)} {\n}": [("A::A", 1, 3)],
            "bool operator==(A a, B b) {\n  return [&] { return 1; }();\n}": [("operator==", 1, 3)],
            "auto f() -> std::vector<int> {\n  if (x) {\n  } else {\n  }\n}": [("f", 1, 5)],
            "MESH_TABLE(A, b(c))\nMESH_TABLE(D,\n  E)\n\nint f() {\n}": [("f", 5, 2)],
            'TEST_CASE("a sentence") {\n}': [("TEST_CASE", 1, 2)],
            "class C final {\n public:\n  int f() {\n  }\n private:\n  int x_{};\n};": [("f", 3, 2)],
            'extern "C" {\nint LLVMFuzzerTestOneInput(const char* d, int n) {\n}\n}': [("LLVMFuzzerTestOneInput", 2, 2)],
        }
        for text, expected in cases.items():
            with self.subTest(text=text):
                self.assertEqual(self.names(text), expected)

    def test_what_is_no_function(self):
        for text in ["enum class E { A, B };", "int a[] = {1, 2};", "std::array<int, 2> a{{1, 2}};", "struct A { int x{}; };",
                     "const auto t = std::array{\n  f(1),\n};", "#define M(x) \\\n  void x() { \\\n  }", "// void f() {\n// }",
                     'const char* s = "void f() {";', 'auto s = R"x(void f() {})x";', "namespace a::b {\n}"]:
            with self.subTest(text=text):
                self.assertEqual(self.names(text), [])

    def test_literals_and_comments_are_blanked_in_place(self):
        self.assertEqual(bare_code("a /* { */ b // {\n'{' \"{\\\"\" 1'000'0 x"), "a         b     \n\" \" \"   \" 1'000'0 x")


class Layout(unittest.TestCase):
    def test_crowded_folder(self):
        for count, expected in [(45, []), (46, ["net"])]:
            tree = Tree({f"net/a{n}.cc": "" for n in range(count)})
            self.assertEqual([finding.path for finding in limits.check(tree)], expected)

    def test_pattern_without_a_file(self):
        stale = [finding.message for finding in patterns.check(Tree({"raft/a.cc": ""}))]
        self.assertIn("gossip/* matches no file", stale)
        self.assertNotIn("raft/* matches no file", stale)

    def test_overload_from_another_source(self):
        public = "namespace mesh {\nbool covers(std::string_view a) { return true; }\n}\n"
        for parameter, expected in [("const std::string& a", ["net/a.cc"]), ("const Route& a", [])]:
            local = "namespace mesh {\nnamespace {\nbool covers(%s) { return false; }\n}  // namespace\n}\n" % parameter
            tree = Tree({"net/a.cc": local, "net/b.cc": public})
            self.assertEqual([finding.path for finding in unity.check(tree)], expected)


class Calls(unittest.TestCase):
    def test_bad_calls(self):
        bad = [("net/a.cc", "assert(x);"), ("tests/unit/net/a.cc", "assert(x);"), ("net/a.cc", "#include <cassert>"),
               ("net/a.cc", "int x = rand();"), ("net/a.cc", "std::random_device d;"), ("tests/sim/a.cc", "std::mt19937 m;"),
               ("net/a.cc", "::sleep(1);"), ("tests/a.cc", "std::this_thread::sleep_for(d);"), ("net/a.cc", "usleep(1);"),
               ("net/a.cc", "auto n = std::chrono::steady_clock::now();"), ("base/a.cc", "std::chrono::system_clock::now();"),
               ("net/a.cc", "auto t = time(nullptr);"), ("server/a.cc", "clock_gettime(CLOCK_REALTIME, &t);"),
               ("raft/a.cc", "auto n = mono_now();"), ("storage/tables.cc", "wall_now();"), ("storage/log_recovery.cc", "#include <fcntl.h>"), ("tests/sim/a.cc", "mono_now();"), ("raft/a.cc", 'LOG_INFO("x");'),
               ("agent/dns/answer.cc", '#include "base/clock.h"'), ("gossip/swim.cc", "#include <sys/socket.h>"),
               ("server/fsm/state_machine.cc", '#include "base/telemetry/log.h"'), ("net/a.cc", "std::mutex m;"),
               ("tests/unit/a.cc", "std::thread t;"), ("agent/a.cc", "std::condition_variable c;"), ("base/a.cc", "t.detach();"),
               ("net/a.cc", "co_await x;"), ("net/a.cc", 'throw std::runtime_error("x");'), ("cli/a.cc", 'std::cout << "x";'),
               ("net/a.cc", "#include <iostream>"), ("net/a.cc", "// TO" + "DO: later"), ("scripts/a", "# FIX" + "ME"),
               ("tests/lint/a.py", "# TO" + "DO(later): no such kind")]
        for path, line in bad:
            with self.subTest(path=path, line=line):
                self.assertEqual(lines_found(calls, path, f"int a;\n{line}\n")[:1], [2])

    def test_private_lifetime_tokens(self):
        for line in ["auto s = std::make_shared<A*>(this);", "std::weak_ptr<char> a;", "std::shared_ptr<bool> gone_;", "bool* destroyed;"]:
            with self.subTest(line=line):
                self.assertEqual(lines_found(calls, "net/a.cc", line), [1])
        self.assertEqual(lines_found(calls, "net/a.cc", "std::shared_ptr<bool> failing_;"), [])

    def test_proxy_does_not_test_names_as_text(self):
        for line in ["model::is_peer_key(s);", "model::is_node_source(s);", "model::ServiceKey::parse(s);",
                     's.starts_with("peer/");', 's.find("node/");', "CallerName::parse(s);"]:
            with self.subTest(line=line):
                self.assertEqual(lines_found(calls, "agent/proxy/http/a.cc", line), [1])
                self.assertEqual(lines_found(calls, "agent/doctor/a.cc", line), [])
        self.assertEqual(lines_found(calls, "agent/proxy/explain.cc", "CallerName::parse(s);"), [])

    def test_messages_are_not_searched_or_reworded(self):
        for line in ['e.message.find("no leader");', 'f->what.starts_with("has no");', 'e.message == "gone";']:
            self.assertEqual(lines_found(messages, "cli/a.cc", line), [1])
            self.assertEqual(lines_found(messages, "tests/a.cc", line), [])
        self.assertTrue(lines_found(messages, messages.DECODER, ""))

    def test_good_calls(self):
        good = [("net/a.cc", "static_assert(x);"), ("net/a.cc", "my_assert(x); x.assert(y);"), ("net/a.cc", "// assert(x)"),
                ("net/a.cc", 'f("rand()");'), ("net/a.cc", "operand(1); rng.rand(2); int time = 0; x.time(0);"),
                ("net/a.cc", "mono_now();"), ("storage/posix_disk.cc", "#include <fcntl.h>"), ("gossip/driver.cc", "mono_now();"),
                ("base/clock.cc", "clock_gettime(CLOCK_REALTIME, &t);"), ("base/mailbox.h", "std::mutex m;"),
                ("server/host.cc", 'LOG_INFO("x");'), ("tests/unit/a.cc", "throw 1;"), ("net/a.cc", "// TO" + "DO(perf): batch"),
                ("net/a.cc", "consteval int f() { throw 1; }"), ("raft/a.cc", "MonoTime now; // mono_now() is banned")]
        for path, line in good:
            with self.subTest(path=path, line=line):
                self.assertEqual(lines_found(calls, path, f"int a;\n{line}\n"), [])


class Texts(unittest.TestCase):
    def test_readme_is_there(self):
        self.assertEqual([str(f) for f in texts.check(Tree({"net/http1/a.cc": ""}))],
                         ["net/http1:0: texts: has no README.md"])
        self.assertEqual(lines_found(texts, "tests/unit/net/a_test.cc", ""), [])

    def test_no_path_of_one_machine(self):
        for folder in ["home", "root", "work", "Users"]:
            with self.subTest(folder=folder):
                self.assertEqual(lines_found(texts, "docs/a.md", f"x\nsee /{folder}/main/x\n"), [2])
        for words in ["/etc/meshd/meshd.yaml", "node_modules/work/main", "work/main.cc", "/var/lib/meshd"]:
            with self.subTest(words=words):
                self.assertEqual(lines_found(texts, "docs/a.md", f"x\n{words}\n"), [])


class Docs(unittest.TestCase):
    PAGES = {"docs/reference/b.md": "# Title\n## The `max_age` key, [again](b.md)\n## Title\n```\n# Comment\n```\n",
             "examples/a b/run": ""}

    def found(self, text, path="docs/a.md"):
        return [finding.line for finding in docs.check(Tree({**self.PAGES, path: f"# Top\n{text}\n"}))]

    def test_links_and_anchors_resolve(self):
        good = ["reference/b.md", "reference/", "../examples", "..", "../examples/a%20b/run", "#top", "reference/b.md#title-1",
                "reference/b.md#the-max_age-key-again", 'a.md "Title"', "https://example.com/docs/c.md#d"]
        bad = ["b.md", "../example", "../../a.md", "/a.md", "#title", "reference/b.md#title-2", "reference/b.md#comment",
               "reference#title", 'c.md "Title"']
        for target in good + bad:
            for link in [f"[`text`]({target})", f"[label]: {target}"]:
                with self.subTest(link=link):
                    self.assertEqual(self.found(link), [2] if target in bad else [])

    def test_code_has_no_links(self):
        self.assertEqual(self.found("`f[0](x)`\n```c\nf[0](x)\n```\n[two\nlines](c.md)"), [7])

    def test_cited_pages_exist(self):
        for path in ["net/a.cc", "scripts/demo", "net/README.md"]:
            with self.subTest(path=path):
                self.assertEqual(self.found("see docs/reference/b.md#title.", path), [])
                self.assertEqual(self.found("see docs/reference/b.md#gone", path), [2])
                self.assertEqual(self.found("(docs/b.md)", path), [2])
                self.assertEqual(self.found("see /usr/share/doc/meshd/docs/b.md", path), [2])

    def test_only_tested_clients_and_modes_are_claimed(self):
        tree = Tree({docs.CLIENT_LIST: '    "vault": "a.B",\n    "nomad": "c.D",\n'})
        for clients, count in [("[Vault](README.md)", 0), ("Vault, and Nomad", 0), ("Vault and Nomad Enterprise", 1), ("Fabio, Vault", 1), ("", 1)]:
            with self.subTest(clients=clients):
                tree["README.md"] = f"**Compatible with Consul.** {clients} use its HTTP API"
                self.assertEqual(len(docs.check(tree)), count)

    def test_the_index_links_to_every_guide_and_reference_page(self):
        tree = Tree({docs.INDEX: "[a](a.md)", "docs/a.md": "", "docs/reference/b.md": "", "docs/internals/c.md": ""})
        self.assertEqual([finding.path for finding in docs.check(tree)], [docs.INDEX])
        tree[docs.INDEX] += " [b](reference/b.md)"
        self.assertEqual(docs.check(tree), [])


class Headers(unittest.TestCase):
    def check(self, cache=None, **files):
        with tempfile.TemporaryDirectory() as root:
            tree = Tree({f"net/{name}.h": text for name, text in files.items()})
            for path, text in tree.items():
                (Path(root) / path).parent.mkdir(exist_ok=True)
                (Path(root) / path).write_text(text)
            return [(f.path, f.message) for f in headers.check(tree, root, cache)]

    def test_a_header_that_leans_on_its_includer_is_found(self):
        found = self.check(bad="#pragma once\nstd::string s();\n", good="#pragma once\n#include <string>\nstd::string s();\n",
                           unguarded="int a;\n")
        self.assertEqual(sorted({path for path, _ in found}), ["net/bad.h", "net/unguarded.h"])
        self.assertIn(("net/bad.h", "uses std::string without <string>"), found)
        self.assertTrue(any("does not compile alone" in message for path, message in found if path == "net/bad.h"), found)

    def test_a_source_that_includes_its_header_first_proves_it(self):
        tree = Tree({"net/a.h": "#pragma once\n", "net/a.cc": '// a\n#include "net/a.h"\n#include <string>\n',
                     "net/b.h": "#pragma once\n", "net/b.cc": '#include <string>\n#include "net/b.h"\n', "net/c.h": "#pragma once\n"})
        self.assertEqual([header for header in tree.headers() if headers.proven_by_its_source(tree, header)], ["net/a.h"])

    def test_the_cache_forgets_when_an_included_header_changes(self):
        user = '#pragma once\n#include "net/used.h"\ninline Used u;\n'
        with tempfile.TemporaryDirectory() as cache:
            self.assertEqual(self.check(cache, user=user, used="#pragma once\nusing Used = int;\n"), [])
            self.assertEqual(len(list(Path(cache).iterdir())), 2)
            self.assertEqual([path for path, _ in self.check(cache, user=user, used="#pragma once\n")], ["net/user.h"])


class Releases(unittest.TestCase):
    TABLE = 'ReleaseRow{"0.1.0", 2}, ReleaseRow{"0.2.0", 3} F(kOldLevel, 2, "") F(kNewLevel, 3, "")'
    PAGE = "## With 0.1.0\n| Feature | Limit |\n| --- | --- |\n| a<!--kNewLevel--> | b |\n| c<!--unchecked--> | d |\n"

    def found(self, path, text):
        tree = Tree({releases.TABLE: self.TABLE, releases.PAGE: self.PAGE, "docs/upgrades.md": "| 0.1.0 | 2 |\n| 0.2.0 | 3 |",
                     "scripts/lib.sh": f"[0.1.0]={'a' * 40}\n[0.2.0]={'b' * 40}", path: text})
        return [(finding.path, finding.line) for finding in releases.check(tree)]

    def test_sources(self):
        for bad in ('v.starts_with("0.3.");', 'f("needs 0.4.0.");', 'f("release 0.1");', "constexpr std::uint32_t kOwnLevel = 6;",
                    "if (level_in_force(tx.state()) >= 6)", "if (cluster->level < 2)", "if (member.agent_level == 4)"):
            with self.subTest(bad):
                self.assertEqual(self.found("agent/a.cc", "\n" + bad), [("agent/a.cc", 2)])
                self.assertEqual(self.found("tests/a.cc", bad), [])
        for good in ('// "0.3.0" has cluster->level < 5', 'f("10.0.1.0/24", "0.1.2.3", "0.5");', 'F(1, bool, a, "A", "since 0.2.0")',
                     "Feature kA{.level = 4};"):
            with self.subTest(good):
                self.assertEqual(self.found("agent/a.cc", good), [])

    def test_page(self):
        for old, new, lines in (("0.1.0", "0.2.0", [4]), ("<!--unchecked-->", "", [5]), ("unchecked", "kOldLevel", [5]),
                                ("kNewLevel", "unchecked", [0])):
            with self.subTest(new):
                self.assertEqual(self.found(releases.PAGE, self.PAGE.replace(old, new)), [(releases.PAGE, line) for line in lines])
        self.assertEqual(self.found(releases.TABLE, self.TABLE + ' F(kNextLevel, 4, "")'), [(releases.PAGE, 0)])

    def test_lists(self):
        for path, text in (("docs/upgrades.md", "| 0.1.0 | 2 |\n| 0.2.0 | 4 |"), ("scripts/lib.sh", ""), (releases.TABLE, "")):
            self.assertEqual(self.found(path, text), [(path, 0)])


class Diagnosis(unittest.TestCase):
    def found(self, source="", page="| `host`, `zone` | A host fails. |"):
        tree = Tree({diagnosis.CHECKS: '{.name = "clock",\n .reported = Reported::Errors}, {.name = "peers"},',
                     diagnosis.RULES: 'kProblemRules[] = {{.name = "zone"}}; {.name = "restart"}',
                     diagnosis.PAGE: page, "server/problems/a.cc": source, "cli/a.cc": 'step.check == "peers"'})
        return [finding.path for finding in diagnosis.check(tree)]

    def test_checks(self):
        for use in ('found.check == "{}"', 'check.in({{"clock", "{}"}})', 'model::CheckName("{}")'):
            self.assertEqual(self.found(use.format("clock")), [])
            self.assertEqual(self.found(use.format("peers")), ["server/problems/a.cc"])

    def test_rules(self):
        self.assertEqual(self.found(page="| `host` | See `zone`. |"), [diagnosis.PAGE])


if __name__ == "__main__":
    unittest.main()
