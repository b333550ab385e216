"""Counts the non-static data members of C++ classes, without a compiler.

A nested class is counted separately. Inherited members, members that a macro declares and classes inside
functions are not counted.
"""
import re
from typing import NamedTuple

from tree import bare_code, line_of

_CLASS = re.compile(r"(?<!enum )\b(?:class|struct|union)\s+([\w:]+)@?(?:\s+final)?\s*(?::.*)?$", re.S)
_NOT_DATA = re.compile(r"\b(?:static|using|typedef|friend|operator|class|struct|union|enum)\b")
# Access specifiers and macros that need no semicolon.
_PREFIX = re.compile(r"\s*(?:(?:public|private|protected)\s*:|[A-Z][A-Z0-9_]+\(\))")
_ATTRIBUTE = re.compile(r"\[\[.*?\]\]|(?:alignas|decltype)\((?:[^()]|\([^()]*\))*\)")
_FUNCTION_POINTER = re.compile(r"\([\w:]*\*(\w+)\)\(")
_STATEMENT_END = re.compile(r";|(?<=\{\})\s*(?=[\w~])")  # a body needs no semicolon
_BRACKET = re.compile(r"[{}()]")


class Class(NamedTuple):
    path: str
    name: str
    line: int  # of its opening brace
    members: int


def _outline(code, start):
    """The code from `start` to the end of its block, with all brackets emptied, and each brace's offset."""
    text, braces, depth, copied = "", [], 0, start
    for match in _BRACKET.finditer(code, start):
        if match.group() in "{(":
            if depth == 0:
                text += code[copied:match.end()]
                braces += [match.start()] if match.group() == "{" else []
            depth += 1
        elif depth == 0:
            return text + code[copied:match.start()], braces
        else:
            depth, copied = depth - 1, match.start()
    return text + code[copied:], braces


def _without_angles(text):
    """Replaces each list of template arguments with @."""
    while (flat := re.sub(r"<[^<>]*>", "@", text)) != text:
        text = flat
    return text


def _declared(statement):
    """The number of data members in one statement of a class's outline."""
    while prefix := _PREFIX.match(statement):
        statement = statement[prefix.end():]
    plain = _without_angles(statement).strip()
    declarator = plain.partition("=")[0]
    if not plain or "(" in declarator or _NOT_DATA.search(declarator):
        return 0
    return plain.count(",") + 1


def _classes_in(path, code, start, name):
    outline, braces = _outline(code, start)
    if name:
        statements = _STATEMENT_END.split(outline)
        yield Class(path, name, line_of(code, start), sum(map(_declared, statements)))
    for before, brace in zip(outline.split("{"), braces):
        head = _without_angles(before.rpartition(";")[2])
        if named := _CLASS.search(head):
            yield from _classes_in(path, code, brace + 1, f"{name}::{named[1]}" if name else named[1])
        elif "namespace" in head.split():
            yield from _classes_in(path, code, brace + 1, "")


def classes(path, text):
    code = _ATTRIBUTE.sub(lambda match: re.sub(r".", " ", match.group()), bare_code(text))
    return list(_classes_in(path, _FUNCTION_POINTER.sub(r" \1 = (", code), 0, ""))
