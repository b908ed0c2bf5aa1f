#!/usr/bin/env python3
"""Condense a released OpenAPI document into the fixture that node/api/src/released.rs reads.

usage: git show COMMIT:node/api/openapi.json | condense.py > COMMIT.json

Prose is dropped, and each operation and schema takes one line.
"""

import json
import sys
from typing import Any

SCHEMA_KEYS = {
    "$ref", "type", "enum", "required", "default", "pattern",
    "minimum", "maximum", "minLength", "maxLength", "minItems", "maxItems",
}


def schema(full: Any) -> Any:
    if not isinstance(full, dict):
        return full
    kept = {key: value for key, value in full.items() if key in SCHEMA_KEYS}
    for key in ("items", "additionalProperties"):
        if key in full:
            kept[key] = schema(full[key])
    for key in ("allOf", "oneOf", "anyOf"):
        if key in full:
            kept[key] = [schema(part) for part in full[key]]
    if "properties" in full:
        kept["properties"] = {name: schema(it) for name, it in full["properties"].items()}
    return kept


def content(body: dict[str, Any]) -> dict[str, Any]:
    return {media: schema(it.get("schema", {})) for media, it in body.get("content", {}).items()}


def operation(full: dict[str, Any]) -> dict[str, Any]:
    parameters = full.get("parameters", [])
    body = full.get("requestBody", {})
    required = [f"{it['in']} {it['name']}" for it in parameters if it.get("required")]
    kept = {
        "id": full["operationId"],
        "parameters": {f"{it['in']} {it['name']}": schema(it["schema"]) for it in parameters},
        "required": required + (["body"] if body.get("required") else []),
        "body": content(body),
        "responses": {status: content(it) for status, it in full["responses"].items()},
    }
    return {key: value for key, value in kept.items() if value}


def lines(entries: dict[str, Any]) -> str:
    compact = (
        f"{json.dumps(name)}:{json.dumps(entry, separators=(',', ':'))}"
        for name, entry in sorted(entries.items())
    )
    return ",\n".join(compact).replace("#/components/schemas/", "")


def main() -> None:
    document = json.load(sys.stdin)
    operations = {
        f"{method.upper()} {path}": operation(full)
        for path, methods in document["paths"].items()
        for method, full in methods.items()
    }
    schemas = {name: schema(full) for name, full in document["components"]["schemas"].items()}
    print(f'{{"operations":{{\n{lines(operations)}\n}},"schemas":{{\n{lines(schemas)}\n}}}}')


if __name__ == "__main__":
    main()
