#!/usr/bin/env python3
"""An independent validator accepts the manual's examples with the shipped schemas, and rejects mistakes."""

import json
import re
import unittest

import jsonschema
import yaml

from descriptions import ROOT

SCHEMAS = {name: json.loads((ROOT / f"packaging/schemas/{name}.schema.json").read_text())
           for name in ("meshd", "services", "entries")}
VALIDATORS = {name: jsonschema.Draft7Validator(schema) for name, schema in SCHEMAS.items()}
SHORT_FORM_KEYS = {"route", "split", "subsets", "failover", "allow", "deny"}
# Top-level keys that identify the files of other software. Every other YAML example must be valid.
FOREIGN_KEYS = {"apiVersion", "openapi", "spring", "metadata", "spec", "scrape_configs"}


class Loader(yaml.SafeLoader):
    """Like editors, it follows YAML 1.2, in which `off` and dates are text."""

    yaml_implicit_resolvers = {
        first: [(tag, re.compile("^(true|false)$") if tag.endswith("bool") else pattern)
                for tag, pattern in resolvers if not tag.endswith("timestamp")]
        for first, resolvers in yaml.SafeLoader.yaml_implicit_resolvers.items()}


def examples():
    """Yields the location and content of each YAML document."""
    for path in sorted([ROOT / "README.md", *ROOT.glob("docs/**/*.md"), *ROOT.glob("examples/**/*.md"),
                        *ROOT.glob("examples/**/*.yaml")]):
        text = path.read_text()
        blocks = re.findall(r"^ *```yaml\n(.*?)^ *```", text, re.M | re.S)
        blocks += re.findall(r"\.yaml <<'?EOF'?\n(.*?)^EOF", text, re.M | re.S)
        for block in blocks if path.suffix == ".md" else [text]:
            for document in yaml.load_all(block, Loader):
                yield f"{path.relative_to(ROOT)}: {str(document)[:60]}", document


def schemas_for(document):
    first = document[0] if isinstance(document, list) else document
    if "apiVersion" not in first and ("kind" in first or "Kind" in first):
        return ["entries"]
    if FOREIGN_KEYS & set(first) or isinstance(first.get("services"), dict):  # Docker Compose
        return []
    if any(SHORT_FORM_KEYS & set(service) for service in first.get("services", [])):
        return ["entries"]
    return ["meshd", "services"] if set(first) <= {"services", "checks", "service_settings"} else ["meshd"]


def errors(name, document):
    return [f"{error.json_path}: {error.message}" for error in VALIDATORS[name].iter_errors(document)]


def with_misspelled_key(document):
    """Yields a copy for each top-level key of the document, or of its first entry."""
    if isinstance(document, list):
        yield from ([first, *document[1:]] for first in with_misspelled_key(document[0]))
        return
    for key in document:
        yield {name + "x" * (name == key): value for name, value in document.items()}


class Schemas(unittest.TestCase):
    def test_schemas_are_valid(self):
        for schema in SCHEMAS.values():
            jsonschema.Draft7Validator.check_schema(schema)

    def test_examples(self):
        used = set()
        for location, document in examples():
            with self.subTest(location):
                for name in schemas_for(document):
                    used.add(name)
                    self.assertEqual(errors(name, document), [])
                    for wrong in with_misspelled_key(document):
                        self.assertTrue(errors(name, wrong), wrong)
        self.assertEqual(used, set(SCHEMAS))

    def test_the_reference_has_an_example_of_every_kind(self):
        page = (ROOT / "docs/reference/config-entries.md").read_text()
        kinds = SCHEMAS["entries"]["definitions"]["entry"]["properties"]["kind"]["enum"]
        self.assertEqual(set(re.findall(r"(?:^|^- |^- \{|^\{)kind: ([\w-]+)", page, re.M)), set(kinds))

    def test_mistakes(self):
        for name, right, wrong, text in [
            ("meshd", "level", "levle", "log: {%s: debug}"),
            ("meshd", "30s", "30", "silence_timeout: %s"),
            ("services", "interval", "intervall", "services: [{name: a, checks: [{%s: 5s}]}]"),
            ("services", "http", "htp", "services: [{name: a, protocol: %s}]"),
            ("services", "8080", "eighty", "services: [{name: a, port: %s}]"),
            ("entries", "methods", "method", "{kind: service-router, routes: [{match: {http: {%s: []}}}]}"),
            ("entries", "Methods", "Method", "{Kind: service-router, Routes: [{Match: {HTTP: {%s: []}}}]}"),
            ("entries", "splits", "routes", "{kind: service-splitter, name: a, %s: []}"),
            ("entries", "open_api", "open_ap", "{kind: service-defaults, name: a, %s: b}"),
            ("entries", "mesh", "mash", "[{kind: %s}]"),
            ("entries", "allow", "alow", "services: [{name: a, %s: [b]}]"),
        ]:
            with self.subTest(text):
                self.assertEqual(errors(name, yaml.load(text % right, Loader)), [])
                self.assertTrue(errors(name, yaml.load(text % wrong, Loader)))


if __name__ == "__main__":
    unittest.main()
