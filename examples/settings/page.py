"""Prints docs/client-settings.md, from the table of settings and the results of the experiments."""

import json
import tomllib
from typing import Any, NamedTuple

from programs import EXAMPLES

ROOT = EXAMPLES.parent
LIBRARIES = tomllib.loads((ROOT / "crates/analysis/src/incident/advice/libraries.toml").read_text())["library"]


class Mechanism(NamedTuple):
    name: str
    fault: str
    harm: str
    unit: str = ""


MECHANISMS = [
    Mechanism("retries", "A leader is killed", "records not written"),
    Mechanism("acks", "A leader is killed while its follower is behind", "acknowledged records lost"),
    Mechanism("idempotence", "Acknowledgements are lost", "records duplicated"),
    Mechanism("metadata_refresh", "A partition is added", "wait until it is read", " s"),
    Mechanism("offset_reset", "A new partition has records before it is found", "records skipped"),
    Mechanism("session_timeout", "A consumer is killed and restarted", "pause", " s"),
    Mechanism("request_timeout", "Connections die silently", "pause", " s"),
    Mechanism("bootstrap_servers", "A producer starts while its only address is down", "pause", " s"),
    Mechanism("commit_order", "A relay is killed while writes are rejected", "outputs lost"),
]

RESULTS = {one.name: json.loads((ROOT / f"results/client-settings/{one.name}.json").read_text()) for one in MECHANISMS}


def table(rows: list[list[str]]) -> str:
    header, *body = ("| " + " | ".join(row) + " |" for row in rows)
    return "\n".join([header, "|---" * len(rows[0]) + "|", *body])


def amount(mechanism: Mechanism, harm: int) -> str:
    text = f"{harm}{mechanism.unit}"
    return f"**{text}**" if harm > RESULTS[mechanism.name]["limit"] else text


def code(lines: list[str]) -> str:
    return "<br>".join(f"`{line}`" for line in lines)


def overview() -> str:
    rows = [["Fault", "Harm", *(library["title"] for library in LIBRARIES)]]
    for mechanism in MECHANISMS:
        results = RESULTS[mechanism.name]["libraries"]
        rows.append([mechanism.fault, mechanism.harm, *(amount(mechanism, results[library["name"]]["default"]) for library in LIBRARIES)])
    return table(rows)


def change(cell: dict[str, Any], fix: dict[str, Any]) -> str:
    parts = []
    if "lines" in fix:
        parts.append(f"In {cell['place']}:<br>{code(fix['lines'])}")
    if "removed" in fix:
        parts.append(f"Remove from {cell['place']}:<br>{code(fix['removed'])}")
    if "words" in cell:
        parts.append(cell["words"])
    if "remark" in cell:
        parts.append(cell["remark"]["text"])
    if "since" in cell:
        parts.append(f"This needs version {'.'.join(map(str, cell['since']))} or later.")
    if "older" in cell:
        parts.append(cell["older"])
    return "<br>".join(parts)


def row(mechanism: Mechanism, library: dict[str, Any]) -> list[str]:
    cell, result = library["fixes"][mechanism.name], RESULTS[mechanism.name]["libraries"][library["name"]]
    defaults = "<br>".join(f"`{one['name']}`: {one['default']}" for one in cell.get("settings", []) if "default" in one)
    if "no-fix" in cell:
        return [mechanism.fault, f"None. {cell['no-fix']}", defaults, amount(mechanism, result["default"]), ""]
    fix = result["fix"]
    before = amount(mechanism, result["default"])
    if fix["app"].endswith("-bad"):
        before = f"{amount(mechanism, result['bad']['harm'])} with<br>{code(result['bad']['lines'])}"
    return [mechanism.fault, change(cell, fix), defaults, before, amount(mechanism, fix["harm"])]


def main() -> None:
    (kafka,) = {result["kafka"] for result in RESULTS.values()}
    template = (EXAMPLES / "settings/page-template.md").read_text()
    sections = []
    for library in LIBRARIES:
        rows = [["Fault", "Change", "Defaults", "Before", "After"], *(row(mechanism, library) for mechanism in MECHANISMS)]
        sections.append(f"## {library['title']} {library['version']}\n\n{table(rows)}")
    print(template.format(overview=overview(), libraries="\n\n".join(sections), kafka=kafka), end="")


if __name__ == "__main__":
    main()
