#include "model/telemetry/path_template.h"

#include "model/routing/http_match.h"
#include "tests/test.h"

namespace mesh::model::path_template_test {

std::string template_of(std::string_view path) {
  std::string out;
  append_path_template(out, normal_path(path).value());
  return out;
}

TEST_CASE("ids in a path become one template, names stay") {
  const std::pair<std::string_view, std::string_view> cases[] = {
      {"/", "/"},
      {"/users/42", "/users/{}"},
      {"/users/42/", "/users/{}/"},
      {"/api/v2/s3/oauth2", "/api/v2/s3/oauth2"},
      {"/o/6f1c0a52-7d1e-4b8a-9a53-2f5d3f0c9e71/items/7", "/o/{}/items/{}"},
      {"/blobs/5f3e9a0b7c", "/blobs/{}"},
      {"/days/2026-12-23", "/days/{}"},
      {"/facade/deadbeef", "/facade/deadbeef"},
      {"/t/01J9Z3K7WQ8R5T6Y", "/t/{}"},
      {"/mail/ann@example.com", "/mail/{}"},
      {"/npm/@scope/pkg", "/npm/@scope/pkg"},
      {"/shop.Cart/AddItem", "/shop.Cart/AddItem"},
      {"/x/*", "/x/{*}"},
  };
  for (const auto& [path, wanted] : cases) EXPECT_EQ(template_of(path), wanted);
  EXPECT_EQ(template_of("/" + std::string(100, 'a')), "/{*}");
  std::string deep, wide;
  for (int n = 0; n < 30; ++n) deep += "/a", wide += "/" + std::string(40, 'b');
  EXPECT(template_of(deep).ends_with("/a/*"));
  EXPECT(template_of(wide).size() <= kTemplateBytesMax + 2);
}

TEST_CASE("a template covers what it stands for") {
  EXPECT(covers("/a/{*}", "/a/b"));
  EXPECT(covers("/a/{*}", "/a/{}"));
  EXPECT_FALSE(covers("/a/{}", "/a/b"));
  EXPECT(covers("/a/*", "/a/{}/c"));
  EXPECT(covers("/*", "/"));
  EXPECT(covers("/a/{}", "/a/{}"));
  for (const auto& paths : std::vector<std::pair<std::string, std::string>>{{"/a/{*}", "/a"}, {"/a/{*}", "/a/"}, {"/a/{*}", "/a/b/c"}, {"/a/{*}", "/a/*"}, {"/a/*", "/a"}, {"/a/b", "/a/{}"}})
    EXPECT_FALSE_MESSAGE(covers(paths.first, paths.second), paths.first, " ", paths.second);
}

TEST_CASE("many names in one place are an id, and many paths end where they differ") {
  std::vector<std::string> paths = {"/health"};
  for (std::size_t n = 0; n <= kSegmentsApartMax; ++n) paths.push_back(fmt::format("/users/name{}x/cart", n));
  auto folded = fold_paths(paths);
  EXPECT_EQ(folded.at("/health"), "/health");
  EXPECT_EQ(folded.at("/users/name7x/cart"), "/users/{*}/cart");

  paths.clear();
  for (int a = 0; a < 20; ++a)
    for (int b = 0; b < 20; ++b) paths.push_back(fmt::format("/a{}x/b{}x/c", a, b));
  folded = fold_paths(paths);
  EXPECT_EQ(folded.at("/a3x/b4x/c"), "/a3x/*");
  EXPECT_EQ(fold_paths(paths, 10).at("/a3x/b4x/c"), "/*");
  EXPECT_EQ(fold_paths({"/u/{*}", "/u/me", "/u/me/x"}), (std::map<std::string, std::string>{{"/u/{*}", "/u/{*}"}, {"/u/me", "/u/{*}"}, {"/u/me/x", "/u/me/x"}}));
}

TEST_CASE("needs_folding predicts whether fold_paths changes anything") {
  for (const std::size_t names : {std::size_t{1}, kSegmentsApartMax - 1, kSegmentsApartMax}) {
    for (const std::string_view tail : {"", "/", "/c", "/*"}) {
      for (const char* added : {"/a/b", "/a/b/", "/a/b/c", "/a/b/*", "/a/b/d", "/a/", "/a//c", "/a/{}/c", "/a/{*}", "/a/*", "/a/b*", "/{*}/n0/c", "/b/n0", "/*", "/"}) {
        std::vector<std::string> paths = {"/health", "/ready", added};
        for (std::size_t n = 0; n < names; ++n) paths.push_back(fmt::format("/a/n{}{}", n, tail));
        bool changes = false;
        for (const auto& [from, to] : fold_paths(paths)) changes = changes || from != to;
        EXPECT_FALSE_MESSAGE(needs_folding({paths.begin(), paths.end()}, added) != changes, names, " ", tail, " ", paths[2]);
      }
    }
  }
}

TEST_CASE("what is made of a template matches its paths and no others") {
  const auto matches = [](std::string_view path_template, std::string_view path) {
    const HttpMatch match = match_of(path_template);
    REQUIRE(check_http_match(match).ok());
    return HttpMatcher::compile(match)->matches({"GET", path, {}}, IntentionAction::Allow);
  };
  EXPECT(matches("/a.b/{}/c", "/a.b/7/c"));
  EXPECT_FALSE(matches("/a.b/{}/c", "/aXb/7/c"));
  EXPECT_FALSE(matches("/a.b/{}/c", "/a.b/7/8/c"));
  EXPECT(matches("/a/*", "/a/b/c"));
  EXPECT_FALSE(matches("/a/*", "/ab"));
  EXPECT(matches("/{*}/*", "/a/b/c"));
  for (const char* name : {"admin", "new", "delete-everything-now"}) EXPECT_FALSE(matches("/users/{}", std::string("/users/") + name));
  for (const char* id : {"7", "2026-12-23", "5f3e9a0b7c", "01J9Z3K7WQ8R5T6Y", "ann@example.com"}) EXPECT(matches("/users/{}", std::string("/users/") + id));
  std::string ids, sevens;
  for (std::size_t n = 0; n < kTemplateDepthMax; ++n) ids += "/{}", sevens += "/7";
  EXPECT(matches(ids, sevens));
  EXPECT(matches("/a", "/a"));
  EXPECT_FALSE(matches("/a", "/a/"));
  for (const std::string& path : sample_paths("/a/{}/{*}/*")) EXPECT(matches("/a/{}/{*}/*", path));
  EXPECT_EQ(sample_paths("/a"), std::vector<std::string>{"/a"});
}

}  // namespace mesh::model::path_template_test
